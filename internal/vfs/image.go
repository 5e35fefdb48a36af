package vfs

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// ImageMode is a kind of crash.
type ImageMode uint8

const (
	// KeepCache is the death of a process. Everything written is still there, but what was not
	// durable is still not durable.
	KeepCache ImageMode = iota
	// PowerLoss keeps everything synced, and a random subset of the rest: see Disk.Image.
	PowerLoss
	// Empty is a new, empty disk.
	Empty
)

// ImageReport says what a crash destroyed.
type ImageReport struct {
	UnsyncedBytes int64 // bytes written but not synced before the crash, in files with a name
	LostBytes     int64 // lost bytes of these; in mode Empty, the bytes of all files
	LostEntries   int64 // undone creations, renames and removals; in mode Empty, the number of files
}

const (
	pageSize   = 4096
	sectorSize = 512
)

// Image returns a new disk with the contents that a crash at this instant would leave. It detaches
// this disk (see Detach), and shares nothing with it. The image inherits options, latency and
// counters. It also inherits the faults of the hardware: FailSync, FailReads, SetFull and SetSlow.
// It is not frozen.
//
// After a PowerLoss, any subset of each file's unsynced writes and truncations may have survived,
// not only a prefix. A write across several 4 KiB pages may have survived in part. The last write
// is usually torn, at any byte or at a 512-byte sector. A lost write may have left its length
// behind, filled with zeros. Any subset of the unsynced creations, renames and removals survives,
// except that one which depends on a lost one is lost as well. Each crash draws how much survives:
// nothing, half, nearly everything, or anything in between. Everything that survived is durable.
// All choices follow from the seed of NewDisk.
func (d *Disk) Image(mode ImageMode) (*Disk, ImageReport) {
	d.mu.Lock()
	defer d.mu.Unlock()
	img := NewDisk(d.rng.Uint64(), d.opts)
	img.counters, img.failSync, img.badReads, img.full = d.counters, d.failSync, d.badReads, d.full
	fresh := img.pace // the image draws its own times
	img.pace = d.pace
	img.pace.seed, img.pace.drawn = fresh.seed, fresh.drawn
	report := ImageReport{}
	for _, node := range d.names {
		report.UnsyncedBytes += node.unsynced()
	}
	switch mode {
	case PowerLoss:
		d.powerLoss(img, &report)
	case Empty:
		for _, node := range d.names {
			report.LostBytes += node.data.size
		}
		report.LostEntries = int64(len(d.names))
	default:
		d.keepCache(img)
	}
	for _, node := range img.names {
		node.linked = true
		img.used += node.data.size
	}
	d.detach()
	return img, report
}

// Backup returns a copy of the files as they are now, for Restore.
func (d *Disk) Backup() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	backup := NewDisk(0, d.opts)
	d.keepCache(backup)
	return backup
}

// Restore replaces all files by those of a backup. No file may be open. The faults of the hardware
// stay.
func (d *Disk) Restore(backup *Disk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.names)
	clear(d.durable)
	d.entries, d.used = nil, 0
	backup.keepCache(d)
	for _, node := range d.names {
		node.linked = true
		d.used += node.data.size
	}
}

func (d *Disk) keepCache(img *Disk) {
	copies := map[*inode]*inode{}
	clone := func(node *inode) *inode {
		if copies[node] == nil {
			copies[node] = node.clone()
			copies[node].linked = false
		}
		return copies[node]
	}
	for name, node := range d.names {
		img.names[name] = clone(node)
	}
	for name, node := range d.durable {
		img.durable[name] = clone(node)
	}
	for _, e := range d.entries {
		e.node = clone(e.node)
		img.entries = append(img.entries, e)
	}
	img.first = d.first
}

func (d *Disk) powerLoss(img *Disk, report *ImageReport) {
	luck := drawLuck(d.rng)
	dir := maps.Clone(d.durable)
	for _, e := range d.entries {
		if d.rng.Float64() >= luck.directory || !e.apply(dir) {
			report.LostEntries++
		}
	}
	survivors := map[*inode]bool{}
	for _, name := range slices.Sorted(maps.Keys(dir)) {
		node := dir[name]
		survivors[node] = true
		data, lost := node.survive(d.rng, luck)
		img.names[name] = &inode{data: data}
		img.durable[name] = img.names[name]
		if node.linked {
			report.LostBytes += lost
		}
	}
	for _, node := range d.names {
		if !survivors[node] {
			report.LostBytes += node.unsynced()
		}
	}
}

// luck is how much survives one power loss.
type luck struct {
	write, directory float64 // the probability with which a change survives
	zeros            bool    // a lost write leaves its length behind
	sector           bool    // writes tear at sector boundaries only
}

func drawLuck(rng *rand.Rand) luck {
	draw := func() float64 {
		switch rng.IntN(4) {
		case 0:
			return 0
		case 1:
			return 0.5
		case 2:
			return 0.97
		default:
			return rng.Float64()
		}
	}
	return luck{write: draw(), directory: draw(), zeros: rng.IntN(4) == 0, sector: rng.IntN(2) == 0}
}

// survive returns the content after a power loss and how many unsynced bytes it lacks.
func (n *inode) survive(rng *rand.Rand, l luck) (content, int64) {
	data, wrote := n.rewind()
	last := -1 // the write that was under way: the only one that tears inside a page
	for i := range n.changes {
		if !n.changes[i].truncate && !n.changes[i].durable {
			last = i
		}
	}
	lost := int64(0)
	for i := range n.changes {
		c := &n.changes[i]
		switch {
		case c.truncate:
			if c.durable || rng.Float64() < l.write {
				data.resize(c.off)
			}
		case c.durable:
			data.writeAt(wrote[i], c.off)
		default:
			p := wrote[i]
			if i == last && rng.IntN(8) != 0 {
				p = tear(rng, l, p, c.off)
				lost += c.n - int64(len(p))
			}
			lost += writePages(&data, rng, l, p, c.off)
			if end := c.off + c.n; l.zeros && data.size < end {
				data.resize(end)
			}
		}
	}
	return data, lost
}

// tear cuts a write somewhere before its end.
func tear(rng *rand.Rand, l luck, p []byte, off int64) []byte {
	cut := rng.Int64N(int64(len(p)))
	if l.sector {
		cut = max(0, (off+cut)/sectorSize*sectorSize-off)
	}
	return p[:cut]
}

// writePages writes the pages of p that survive, and returns how many bytes did not.
func writePages(data *content, rng *rand.Rand, l luck, p []byte, off int64) int64 {
	lost := int64(0)
	for len(p) > 0 {
		n := min(int64(len(p)), pageSize-off%pageSize)
		if rng.Float64() < l.write {
			data.writeAt(p[:n], off)
		} else {
			lost += n
		}
		p, off = p[n:], off+n
	}
	return lost
}
