package world

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/internal/vfs"
)

// Damaged damages every file that a node has on its disk, one at a time: whatever a node writes is
// covered by itself. The node may go on, or refuse to start and name the file. It must never take
// the rest of its disk for an empty one. In the end, every node has every acknowledged message.
//
// With small segments (option segment.bytes), the log does not begin at its first message any more.
//
// It returns the files that made a node refuse, as Refused.
func Damaged(t *testing.T, m Mode) []Refused {
	var refused []Refused
	cells := 0
	for _, s := range situations() {
		var was past
		m.Run(t, Case{Nodes: s.nodes(m), Options: m.Options}, 1, func(w *World) { was = s.before(w) })
		if !s.alone {
			t.Run(s.name+"/an older copy of the disk", func(t *testing.T) {
				m.Run(t, Case{Nodes: s.nodes(m), Options: m.Options}, 2, func(w *World) { was.restored(w, s) })
			})
		}
		t.Run(s.name+"/reads that fail", func(t *testing.T) {
			m.Run(t, Case{Nodes: s.nodes(m), Options: m.Options}, 2, was.unreadable)
		})
		victim := was.disks[was.victim]
		for _, file := range slices.Sorted(maps.Keys(victim)) {
			for _, d := range damages() {
				bytes, changed := d.damage(victim[file], was.older[file])
				if cells++; !changed || cells%trials.Fewer() != 0 {
					continue
				}
				t.Run(strings.Join([]string{s.name, kind(file), d.name}, "/"), func(t *testing.T) {
					m.Run(t, Case{Nodes: s.nodes(m), Options: m.Options}, 2, func(w *World) {
						if err := was.again(w, s, file, bytes); err != nil {
							t.Log(err)
							refused = append(refused, Refused{Nodes: s.nodes(m), File: kind(file), Damage: d.name})
						}
					})
				})
			}
		}
	}
	return refused
}

// Refused is a damage with which a node refused to start.
type Refused struct {
	Nodes  int    // in the cluster
	File   string // without the name of the partition to which it belongs
	Damage string // missing, empty, cut, flipped or older
}

// Refusing returns the files for which a node of a cluster of this size refused to start.
func Refusing(all []Refused, nodes int) []string {
	var files []string
	for _, r := range all {
		if r.Nodes == nodes {
			files = append(files, r.File)
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}

// kind returns the name of a file without that of a topic, which differs from run to run.
func kind(file string) string {
	const id = 36 // length of a topic's id
	if len(file) > id && file[id] == '-' {
		return "partition" + file[id:]
	}
	return file
}

// files are the files of a disk.
type files map[string][]byte

func filesOf(t *testing.T, d *vfs.Disk) files {
	all := make(files)
	for _, stat := range d.Stat() {
		f, err := d.Open(stat.Name, false)
		require.NoError(t, err)
		all[stat.Name] = make([]byte, stat.Size)
		_, err = f.ReadAt(all[stat.Name], 0)
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}
	return all
}

// disk returns a new disk with the files.
func (all files) disk(t *testing.T, seed uint64) *vfs.Disk {
	d := vfs.NewDisk(seed, vfs.DiskOptions{})
	for name, b := range all {
		put(t, d, name, b)
	}
	return d
}

// put writes a file, durably; nil removes it.
func put(t *testing.T, d *vfs.Disk, name string, b []byte) {
	if b == nil {
		_ = d.Remove(name) // it may be gone
		require.NoError(t, d.SyncDir())
		return
	}
	f, err := d.Open(name, true)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(0))
	_, err = f.WriteAt(b, 0)
	require.NoError(t, err)
	require.NoError(t, f.Sync())
	require.NoError(t, f.Close())
	require.NoError(t, d.SyncDir())
}

// damage is one way to damage a file. older is what the file was at an earlier stop, or nil.
type damage struct {
	name   string
	damage func(b, older []byte) (after []byte, changed bool)
}

func damages() []damage {
	flip := func(at func(size int) int) func(b, _ []byte) ([]byte, bool) {
		return func(b, _ []byte) ([]byte, bool) {
			if len(b) == 0 {
				return b, false
			}
			b = slices.Clone(b)
			b[at(len(b))] ^= 8
			return b, true
		}
	}
	return []damage{
		{"missing", func(_, _ []byte) ([]byte, bool) { return nil, true }},
		{"empty", func(b, _ []byte) ([]byte, bool) { return []byte{}, len(b) > 0 }},
		{"cut", func(b, _ []byte) ([]byte, bool) { return slices.Clone(b[:len(b)/2]), len(b) > 0 }},
		{"flipped", flip(func(size int) int { return min(20, size-1) })},
		{"flipped in the middle", flip(func(size int) int { return size / 2 })},
		{"older", func(b, older []byte) ([]byte, bool) { return older, older != nil && !slices.Equal(b, older) }},
	}
}

// situation is how the cluster was stopped, and how it is started again.
type situation struct {
	name  string
	alone bool // the cluster has one node
	first bool // the damaged node stops last, and starts first
}

func situations() []situation {
	return []situation{
		{name: "the only node", alone: true, first: true},
		{name: "the others have the rest"},
		{name: "the last one to stop", first: true},
	}
}

func (s situation) nodes(m Mode) int {
	if s.alone {
		return 1
	}
	return m.Nodes
}

// past is what a cluster has left.
type past struct {
	victim int32
	disks  map[int32]files
	older  files // of the victim, at an earlier stop
	acked  []string
}

// before runs before the damage: messages, a clean stop, more messages, and another stop.
func (s situation) before(w *World) past {
	p := past{victim: w.All()[len(w.All())-1], disks: make(map[int32]files)}
	w.Up()
	if _, small := w.options["segment.bytes"]; small {
		w.trim(w.Fill(100))
	}
	p.acked = w.Fill(10)
	w.Well()
	w.Stop(w.All()...)
	p.older = filesOf(w.T, w.Disk(p.victim))
	w.Start(w.All()...)
	w.Well()
	p.acked = append(p.acked, w.Fill(10)...)
	w.Well()
	order := w.All()
	if !s.first {
		slices.Reverse(order)
	}
	for i, id := range order {
		w.Stop(id)
		if i == 0 && !s.alone {
			p.acked = append(p.acked, w.some()...)
		}
	}
	for _, id := range w.All() {
		p.disks[id] = filesOf(w.T, w.Disk(id))
	}
	return p
}

// trim removes the first messages, and waits until no node has the segments that had them.
func (w *World) trim(sent []string) {
	w.remove(int64(len(sent)))
	w.Until("the log of every node has another start", func() bool {
		return !slices.ContainsFunc(w.All(), func(id int32) bool {
			return !slices.ContainsFunc(w.Disk(id).Stat(), func(f vfs.FileStat) bool { return f.Name == "start" || kind(f.Name) == "partition-0.start" })
		})
	})
}

// some sends messages while a node is down, and returns those that were acknowledged. Not every
// mode takes messages then.
func (w *World) some() (acked []string) {
	for i := range 50 {
		time.Sleep(100 * time.Millisecond)
		leader, _ := w.Leader()
		if leader == 0 || len(acked) == 5 {
			continue
		}
		text := "some" + string(rune('A'+i))
		if _, err := w.Send(leader, plain(text)); err == nil {
			acked = append(acked, text)
		}
	}
	return acked
}

// again starts the cluster with a damaged file. If the node refuses to start, it gets the right
// file back, as from an operator.
func (p past) again(w *World, s situation, file string, damaged []byte) (refused error) {
	others := p.disksTo(w)
	put(w.T, w.Disk(p.victim), file, damaged)
	if !s.first {
		w.Start(others...)
		time.Sleep(5 * time.Second)
	}
	refused = w.try(p.victim)
	if s.first {
		time.Sleep(5 * time.Second)
		w.Start(others...)
	}
	time.Sleep(5 * time.Second)
	if refused == nil && slices.Equal(damaged, p.older[file]) { // the others may have noticed it meanwhile
		w.Stop(p.victim)
		refused = w.try(p.victim)
	}
	if refused != nil {
		names(w.T, refused, file)
		put(w.T, w.Disk(p.victim), file, p.disks[p.victim][file])
		w.Start(p.victim)
	}
	p.judge(w)
	return refused
}

// names checks that an error names a file. It also accepts the partition with all its segments, the
// position of a missing segment, or another file that may be the cause.
func names(t *testing.T, err error, file string) {
	text := err.Error()
	i := strings.LastIndex(file, ".") + 1
	if log, ok := strings.CutSuffix(file, ".seg"); ok {
		of := strings.TrimRight(log, "0123456789")
		position := strings.TrimLeft(log[len(of):], "0")
		if strings.Contains(text, of+"*.seg") || position != "" && strings.Contains(text, of) && strings.Contains(text, position) {
			return
		}
	}
	if !strings.Contains(text, "file "+file[i:]) || !strings.Contains(text, file[:i]) {
		assert.ErrorContains(t, err, file, "the error names the file")
	}
}

// restored starts the cluster with an older copy of a whole disk. The others notice, and an
// operator replaces the disk by an empty one.
func (p past) restored(w *World, s situation) {
	others := p.disksTo(w)
	w.SetDisk(p.victim, p.older.disk(w.T, 99))
	first, second := others, []int32{p.victim}
	if s.first {
		first, second = second, first
	}
	w.Start(first...)
	time.Sleep(5 * time.Second)
	w.Start(second...)
	time.Sleep(10 * time.Second)
	w.Crash(vfs.Empty, p.victim)
	w.Start(p.victim)
	p.judge(w)
}

// unreadable starts a node again and again while some of its reads fail. It must name the error,
// and not call its files damaged: an operator would empty the disk.
func (p past) unreadable(w *World) {
	others, refused := p.disksTo(w), 0
	for range 200 / trials.Fewer() {
		w.Disk(p.victim).FailReads(0.05)
		if err := w.try(p.victim); err != nil {
			require.ErrorContains(w.T, err, vfs.ErrRead.Error())
			require.NotErrorIs(w.T, err, commitlog.ErrCorrupt)
			refused++
			continue
		}
		time.Sleep(100 * time.Millisecond)
		w.Crash(vfs.KeepCache, p.victim)
	}
	require.Positive(w.T, refused)
	w.Disk(p.victim).FailReads(0)
	w.Start(append(others, p.victim)...)
	p.judge(w)
}

// disksTo gives the nodes their disks, as after a longer time, and returns the other nodes.
func (p past) disksTo(w *World) (others []int32) {
	time.Sleep(time.Hour)
	for id, all := range p.disks {
		w.SetDisk(id, all.disk(w.T, uint64(id)))
	}
	return slices.DeleteFunc(w.All(), func(id int32) bool { return id == p.victim })
}

// judge waits until the cluster is well, and looks for every acknowledged message on every node.
func (p past) judge(w *World) {
	w.Well()
	acked := append(slices.Clone(p.acked), w.Fill(1)...)
	w.Well()
	for _, id := range w.All() {
		have := w.Messages(id)
		missing := slices.DeleteFunc(slices.Clone(acked), func(text string) bool { return slices.Contains(have, text) })
		require.Empty(w.T, missing, "node %d lacks acknowledged messages; it has %d", id, len(have))
	}
}
