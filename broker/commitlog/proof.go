package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"sync/atomic"

	"github.com/assay-project/assay/internal/vfs"
)

// The frames of the last flush are claimed by no later frame, and a log that was cut short looks
// like a shorter log. So a file beside the segments says how far the log was durable:
//
//	two slots, at 0 and at 4096
//	 0  4  crc32c of bytes [4,40)
//	 4  4  magic "APRF"
//	 8  8  number of the record: of two intact slots the greater one counts
//	16  4  life of the log that wrote it
//	20  1  version, 0
//	21  3  1: complete, nothing was confirmed beyond position; else 0
//	24  8  position, up to which the log was durable
//	32  8  chain value there
//
// A record is written after the sync that it tells of, and before anybody hears of that sync. So it
// is never ahead of the disk, and a killed process leaves it. A record costs no sync of its own:
// Settle makes it durable every now and then. The slots take turns, so that a torn record leaves
// the one before it, which says less and is as true. Only a truncation makes an old record false:
// then both slots are written, and synced, before anything is cut.
const (
	proofName   = "proof"
	proofMagic  = "APRF"
	proofRecord = 40
	proofSlot   = 4096

	proofVersionAt = 20 // in a record
)

// Proof says whether an opened log still has everything that it held before.
type Proof uint8

const (
	// Unproven means that the log may lack confirmed frames. Nothing shows it either way.
	Unproven Proof = iota
	// Proven means that the log has every confirmed frame.
	Proven
	// Disproven means that the log lacks bytes that were durable.
	Disproven
)

// record is the content of a slot.
type record struct {
	number   uint64
	life     uint32
	complete bool
	at       Boundary // without its epoch
}

func (p record) encode() []byte {
	b := make([]byte, proofRecord)
	copy(b[4:], proofMagic)
	binary.BigEndian.PutUint64(b[8:], p.number)
	binary.BigEndian.PutUint32(b[16:], p.life)
	if p.complete {
		b[23] = 1
	}
	binary.BigEndian.PutUint64(b[24:], uint64(p.at.Position))
	binary.BigEndian.PutUint64(b[32:], p.at.Chain)
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return b
}

// decodeRecord takes untrusted bytes. ok is false when they are not an intact record.
func decodeRecord(b []byte) (p record, ok bool) {
	if len(b) < proofRecord || string(b[4:8]) != proofMagic || crc32.Checksum(b[4:proofRecord], castagnoli) != binary.BigEndian.Uint32(b) {
		return record{}, false
	}
	p = record{
		number:   binary.BigEndian.Uint64(b[8:]),
		life:     binary.BigEndian.Uint32(b[16:]),
		complete: b[23] == 1,
		at:       Boundary{Position: int64(binary.BigEndian.Uint64(b[24:])), Chain: binary.BigEndian.Uint64(b[32:])},
	}
	return p, p.at.Position >= 0
}

// readProof returns the record that counts. ok is false when there is none.
func readProof(fsys vfs.FS) (latest record, ok bool, err error) {
	f, err := fsys.Open(proofName, false)
	if errors.Is(err, fs.ErrNotExist) {
		return record{}, false, nil
	}
	if err != nil {
		return record{}, false, fmt.Errorf("commit log: open %s: %w", proofName, err)
	}
	size, err := f.Size()
	b := make([]byte, proofRecord)
	for slot := int64(0); slot < 2 && err == nil && size >= slot*proofSlot+proofRecord; slot++ {
		if _, err = f.ReadAt(b, slot*proofSlot); err != nil {
			break
		}
		p, intact := decodeRecord(b)
		if intact && b[proofVersionAt] != 0 {
			return record{}, false, errors.Join(later(proofName), f.Close())
		}
		if intact && (!ok || p.number > latest.number) {
			latest, ok = p, true
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return record{}, false, fmt.Errorf("commit log: read %s: %w", proofName, err)
	}
	return latest, ok, nil
}

// keepDurable refuses to cut off what was durable, according to the log's record. The frames behind
// the damage may be intact, and nobody else may have them.
func (r *recoverer) keepDurable() error {
	p, ok, err := readProof(r.log.fs)
	if err != nil || !ok || p.life < r.start.life || p.at.Position <= r.log.tail.Position {
		return err
	}
	corrupt := r.corrupt(fmt.Sprintf("%v, but the file %s says that everything before %d was durable", r.damage, proofName, p.at.Position))
	corrupt.Recorded = true
	return corrupt
}

// recorded returns the position up to which the log's record shows it to be durable, or 0. No frame
// claims the last flush, which may have covered whole segments.
func (r *recoverer) recorded() (int64, error) {
	p, ok, err := readProof(r.log.fs)
	if err != nil || !ok || p.life < max(r.start.life, r.wrote) {
		return 0, err
	}
	switch chain, err := r.log.ChainAt(p.at.Position); {
	case err != nil && !errors.Is(err, ErrPosition):
		return 0, err
	case err != nil || chain != p.at.Chain:
		return 0, nil
	}
	return p.at.Position, nil
}

// judgeProof compares the recovered log with what was recorded of it.
func (r *recoverer) judgeProof() error {
	l := r.log
	p, ok, err := readProof(l.fs)
	if err != nil {
		return err
	}
	l.proof.number = p.number
	if !ok {
		if r.fresh {
			l.recovery.Proof = Proven // there was nothing
		}
		return nil
	}
	if p.life < r.start.life {
		l.recovery.Anew = true
		return nil // it speaks of the log before
	}
	l.recovery.Durable, l.recovery.Loose = p.at.Position, !p.complete
	chain, err := l.ChainAt(p.at.Position)
	if p.at.Position < l.start.Position { // the part that it describes was removed since
		chain, err = p.at.Chain, nil
	}
	switch {
	case errors.Is(err, ErrPosition) || err == nil && chain != p.at.Chain:
		l.recovery.Proof = Disproven
		l.opts.Logger.Error("commit log: bytes that were durable are missing", "end", l.tail.Position, "was_durable_to", p.at.Position)
	case err != nil:
		return err
	case p.complete && r.wrote <= p.life: // else somebody wrote without recording it
		l.recovery.Proof = Proven
	}
	return nil
}

// proof is what an open log has to record. It is guarded by Log.syncer.
type proof struct {
	file     atomic.Pointer[file] // nil until Prove; may be read by anyone
	number   uint64               // of the last record
	complete bool
	dirty    bool // the last record is not synced, and no sync is pending
}

// Prove flushes the log. From then on, the log records up to where it is durable. The next Open
// compares this record with the files (Recovery.Proof). complete is the caller's promise that
// nothing is missing now, and that nothing is confirmed to anyone before it is flushed. Call Prove
// before anything is confirmed, and again when complete changes. When it returns, the record is
// durable. Errors match ErrRefused (the record is the old one), ErrFailed or ErrClosed.
func (l *Log) Prove(complete bool) error {
	l.syncer <- struct{}{}
	defer func() { <-l.syncer }()
	if err := l.writable(); err != nil {
		return err
	}
	at, err := l.syncTail()
	if err != nil {
		return err
	}
	made := l.proof.file.Load() == nil
	if made {
		file, err := l.opts.Shared.file(l.fs, proofName, true)
		if err != nil {
			return l.refuse("create "+proofName, err)
		}
		if err := l.fs.SyncDir(); err != nil {
			return l.fail("create "+proofName, errors.Join(err, file.Close()))
		}
		l.proof.file.Store(file)
	}
	before := l.proof.complete
	l.proof.complete = complete
	err = l.restate(at)
	if errors.Is(err, ErrRefused) {
		l.proof.complete = before
		if made {
			_ = l.proof.file.Swap(nil).Close() // it has no record of this process
		}
	}
	return err
}

// Settle makes the latest record durable. No flush waits for it. The caller must wait for it before
// calling Close. Errors match ErrFailed or ErrClosed.
func (l *Log) Settle() error {
	l.syncer <- struct{}{}
	err, dirty := l.writable(), l.proof.dirty
	l.proof.dirty = false
	<-l.syncer
	if err != nil || !dirty {
		return err
	}
	if err := l.proof.file.Load().Sync(); err != nil {
		return l.fail("sync "+proofName, err)
	}
	return nil
}

// state records that the log is durable up to a boundary. After an error, the record before it
// counts. The caller holds syncer.
func (l *Log) state(at Boundary) error {
	file := l.proof.file.Load()
	if file == nil {
		return nil
	}
	p := record{number: l.proof.number + 1, life: l.life, complete: l.proof.complete, at: at}
	if _, err := file.WriteAt(p.encode(), int64(p.number%2)*proofSlot); err != nil {
		return err
	}
	l.proof.number, l.proof.dirty = p.number, true
	return nil
}

// restate does so in both slots, durably: no older record counts any more. One slot may have been
// torn by a crash. So the other one is left alone until that one is whole again. ErrRefused means
// that the old record counts. The caller holds syncer.
func (l *Log) restate(at Boundary) error {
	file := l.proof.file.Load()
	if file == nil {
		return nil
	}
	for i := range 2 {
		err := l.state(at) // the first goes to the slot that did not count
		if err != nil && i == 0 {
			return l.refuse("write "+proofName, err)
		}
		if err == nil {
			err = file.Sync()
		}
		if err != nil {
			return l.fail("write "+proofName, err)
		}
	}
	l.proof.dirty = false
	return nil
}
