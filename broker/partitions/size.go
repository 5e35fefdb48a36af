package partitions

// Bytes returns the size of the batches that have a record left, as they are in the log.
func (p *Index) Bytes() int64 {
	p.mu.RLock()
	defer p.mu.RUnlock()
	bytes := int64(0)
	for e := range p.index.from(func(next, _ int64) bool { return next > p.start }) {
		bytes += int64(e.Size)
	}
	return bytes
}
