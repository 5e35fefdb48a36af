package partitions

// Compaction stops at the last stable offset, so the outcome of every record that it sees is known.
// A replica that was down cannot miss a marker that compaction removed: it either copies the log,
// which is never rewritten, or replaces all its records by the image at the log's start.

// maxMarkerMS limits how long a marker outlives the last record of its transaction. Only a reader
// that is in the middle of the transaction needs it, and each marker counts towards MaxKept.
const maxMarkerMS = 10 * 60 * 1000

// batchRole tells a compaction pass how to treat a batch.
type batchRole uint8

const (
	roleData        batchRole = iota // committed or non-transactional records, compacted by key
	roleAborted                      // records of an aborted transaction
	roleMarker                       // a marker whose transaction still has records
	roleEmptyMarker                  // a marker whose transaction has none
)

// roles classifies a partition's first batches, all of which are below the last stable offset.
func roles(batches []keptBatch, aborted abortIndex) []batchRole {
	byProducer := make(map[int64]abortIndex)
	for _, a := range aborted {
		byProducer[a.ProducerID] = append(byProducer[a.ProducerID], a)
	}
	out, open := make([]batchRole, len(batches)), make(map[int64]bool)
	for i, b := range batches {
		switch h, err := ParseBatch(b.data); {
		case err != nil || !h.Transactional():
		case h.Control() && open[h.ProducerID]:
			out[i], open[h.ProducerID] = roleMarker, false
		case h.Control():
			out[i] = roleEmptyMarker
		default:
			open[h.ProducerID] = true
			if next := byProducer[h.ProducerID].from(h.BaseOffset); len(next) > 0 && next[0].First <= h.BaseOffset {
				out[i] = roleAborted
			}
		}
	}
	return out
}

// outcomes is a snapshot of the decided transactions, taken together with the kept batches.
type outcomes struct {
	stable  int64      // last stable offset
	aborted abortIndex // those whose marker follows the kept batches
}

// outcomes requires mu, unless the caller is the only user of p.
func (p *Index) outcomes(highWatermark int64) outcomes {
	return outcomes{stable: p.stable(highWatermark), aborted: p.txns.aborted.from(p.kept.end)}
}
