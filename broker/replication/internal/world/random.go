package world

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/internal/vfs"
)

// random is an experiment under load. Nodes crash, stop, pause and return. The network is cut, and
// disks fail or lose data. Several operators act at once, and are interrupted. In the end, every
// log must have all that was acknowledged or read.
type random struct {
	*World
	Case
	rng   *rand.Rand
	heal  []func()
	wiped int32 // has not caught up yet; 0: none

	over      atomic.Bool
	operators sync.WaitGroup

	mu    sync.Mutex // guards what follows
	acked map[string]int64
	read  []string // by offset; "": it was removed before anybody read it
	epoch int32    // the highest in which a leader was read from, or a follower had news
	pick  *rand.Rand
}

// survives runs one random experiment, and adds up what it has shown.
func (m *Mode) survives(w *World, c Case, seed uint64) (acked, read int) {
	x := &random{
		World: w, Case: c, acked: map[string]int64{}, rng: rand.New(rand.NewPCG(seed, 7)), pick: rand.New(rand.NewPCG(seed, 8)),
	}
	x.run(30)
	return len(x.acked), len(x.read)
}

func (x *random) run(steps int) {
	x.Up()
	var load sync.WaitGroup
	for i := range int64(3) {
		load.Go(func() { x.produce(i, i > 0) })
	}
	load.Go(x.consume)
	for range steps {
		time.Sleep(time.Duration(x.rng.IntN(1500)) * time.Millisecond)
		x.step()
	}
	for _, h := range x.heal {
		h()
	}
	for _, id := range x.All() {
		x.repairDisk(id)
		if x.Broker(id) == nil {
			x.start(id)
		}
	}
	x.operators.Wait()
	x.over.Store(true)
	load.Wait()
	x.repairFailed()
	time.Sleep(3 * time.Second)
	x.repairFailed() // damage that was done before is found by now
	x.Well()
	time.Sleep(3 * time.Second) // what is too old goes once somebody leads
	for _, id := range x.All() {
		x.judge(id)
	}
}

// note logs what happens, with its virtual time.
func (x *random) note(format string, args ...any) {
	x.T.Log(time.Now().Format("05.000"), fmt.Sprintf(format, args...))
}

// start starts a node. If its disk is too damaged, an operator repairs it.
func (x *random) start(id int32) {
	x.note("start %d", id)
	x.Start(id)
}

func (x *random) repairFailed() {
	for _, id := range x.All() {
		if x.Broker(id).State().Failed != "" {
			x.repair(id)
		}
	}
}

// repair restarts a node whose disk had failed, with its page cache.
func (x *random) repair(id int32) {
	x.note("repair %d", id)
	x.Crash(vfs.KeepCache, id)
	x.start(id)
}

// produce sends message after message to a node that seems to lead. An idempotent producer sends
// each until it is acknowledged, the others once.
func (x *random) produce(id int64, idempotent bool) {
	for i := int32(0); !x.over.Load(); {
		time.Sleep(time.Duration(3*trials.Fewer()) * time.Millisecond)
		leader, b := x.someLeader()
		if b == nil {
			continue
		}
		text, batch := fmt.Sprintf("p%d-%d", id, i), []byte(nil)
		if idempotent {
			batch = Batch(text, id, 0, i)
		} else {
			batch = plain(text)
			i++
		}
		offset, err := x.Send(leader, batch)
		if x.Broker(leader) != b {
			continue // the node has died: its answer reached nobody
		}
		x.mu.Lock()
		if err == nil {
			x.acked[text] = offset
		}
		x.mu.Unlock()
		if err == nil && idempotent {
			i++
		}
	}
}

// someLeader returns one of the nodes that believe that they lead.
func (x *random) someLeader() (leader int32, b replication.Broker) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, id := range x.All() {
		if v, err := x.view(id); err == nil && v.Leading && (b == nil || x.pick.IntN(2) == 0) {
			leader, b = id, x.Broker(id)
		}
	}
	return leader, b
}

// consume reads on from any node that serves consumers.
func (x *random) consume() {
	for !x.over.Load() && !x.T.Failed() { // one wrong reading says enough
		time.Sleep(time.Duration(5*trials.Fewer()) * time.Millisecond)
		x.mu.Lock()
		id := x.All()[x.pick.IntN(len(x.Members))]
		x.mu.Unlock()
		if b := x.Broker(id); b != nil {
			x.readFrom(id, b)
		}
	}
}

// readFrom reads the newest messages of a node. Two nodes must never show different messages at one
// offset, and the leader of the highest epoch must show everything that was ever shown.
func (x *random) readFrom(id int32, b replication.Broker) {
	x.mu.Lock()
	defer x.mu.Unlock()
	r, err := x.Replica(id)
	if err != nil {
		return
	}
	v, err := r.View()
	if err != nil || !v.Readable || v.Rebuilding {
		return
	}
	from := max(int(v.Part.LogStart()), len(x.read)-5)
	got, err := read(r, v, int64(from), v.Visible)
	if now, again := r.View(); err != nil || again != nil || now.Cut != v.Cut || now.Rebuilding || x.Broker(id) != b {
		return // truncated meanwhile, or dead
	}
	if v.Leading && v.Epoch >= x.epoch {
		x.epoch = v.Epoch
		if !x.mode.Behind && !assert.GreaterOrEqual(x.T, v.Visible, int64(len(x.read)), "node %d, leader in epoch %d, shows less than was read before", id, v.Epoch) {
			return
		}
	}
	for len(x.read) < from {
		x.read = append(x.read, "")
	}
	for i, text := range got {
		if at := from + i; at < len(x.read) && x.read[at] != "" {
			if !assert.Equal(x.T, x.read[at], text, "node %d shows another message at offset %d", id, at) {
				return
			}
		} else {
			x.read = append(x.read[:at], text)
			x.epoch = max(x.epoch, v.Epoch) // a follower may show it first; a replaced leader lacks it
		}
	}
}

// step is one thing that happens to the cluster.
func (x *random) step() {
	id := x.All()[x.rng.IntN(len(x.Members))]
	b := x.Broker(id)
	failed := b != nil && b.State().Failed != ""
	allUp := !slices.ContainsFunc(x.All(), func(id int32) bool { return x.Broker(id) == nil })
	switch x.rng.IntN(14) {
	case 0, 1:
		if b != nil {
			mode := vfs.KeepCache
			if x.Power && x.rng.IntN(2) == 0 {
				mode = vfs.PowerLoss
			}
			x.note("crash %d mode %d", id, mode)
			x.Crash(mode, id)
		}
	case 2, 3:
		if b == nil {
			x.start(id)
		} else if failed {
			x.repair(id)
		}
	case 11:
		if b != nil && !failed {
			x.note("stop %d", id)
			x.Stop(id)
		}
	case 12:
		if x.Wipes && x.wiped == 0 && allUp && !failed {
			x.hurt(id)
		}
	case 4, 5:
		x.cutOrHeal(id)
	case 6:
		if x.Wipes && x.wiped == 0 && allUp {
			x.note("wipe %d", id)
			x.Crash(vfs.Empty, id)
			x.wiped = id
		}
	case 7:
		if b != nil && !failed {
			x.note("disk of %d fails", id)
			if x.rng.IntN(2) == 0 {
				x.Disk(id).FailSync(true)
			} else {
				x.Disk(id).SetFull(true)
			}
		}
	case 13:
		if b != nil {
			x.short(id)
		}
	case 8:
		x.move(id, time.Minute)
	case 9:
		for range 2 {
			limit := time.Duration(x.rng.IntN(4000)) * time.Millisecond
			x.operators.Go(func() { x.move(id, limit) })
		}
	case 10:
		if b != nil {
			x.note("pause %d", id)
			thaw := x.nodes[id].host.Freeze()
			x.heal = append(x.heal, func() { thaw() })
		}
	}
	if x.wiped != 0 && x.Broker(x.wiped) != nil && (x.mode.Whole == nil || x.mode.Whole(x.Broker(x.wiped))) {
		x.note("rejoined %d", x.wiped)
		x.wiped = 0
	}
}

// short lets a node have no room on its disk for a while, or no file descriptor.
func (x *random) short(id int32) {
	disk, set := x.Disk(id), (*vfs.Disk).SetFull
	if x.rng.IntN(2) == 0 {
		set = (*vfs.Disk).SetStarved
	}
	x.note("%d has no room", id)
	set(disk, true)
	x.heal = append(x.heal, func() { set(disk, false) })
}

// move runs an operator's action, and interrupts it after a while.
func (x *random) move(id int32, limit time.Duration) {
	if x.mode.Move != nil {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		x.mode.Move(ctx, x.World, id)
		x.note("move with %d, within %v", id, limit)
	}
}

// hurt removes a part of a node's log after a clean stop. That counts as a lost disk. If the node
// does not start, its disk is replaced.
func (x *random) hurt(id int32) {
	x.Stop(id)
	x.wiped = id
	last, only := x.lastSegment(id)
	what := x.rng.IntN(4)
	x.note("stop %d, log damaged (%d)", id, what)
	disk := x.Disk(id)
	cut := func(size int64) {
		f, err := disk.Open(last.Name, false)
		require.NoError(x.T, err)
		require.NoError(x.T, f.Truncate(size))
		require.NoError(x.T, f.Sync())
		require.NoError(x.T, f.Close())
	}
	switch what {
	case 0:
		cut(0)
	case 1:
		require.NoError(x.T, disk.Remove(last.Name))
	case 2:
		cut(last.Size / 2)
	case 3:
		require.NoError(x.T, disk.FlipBit(last.Name, last.Size-3, 1))
	}
	b, err := x.open(id)
	if what < 2 && only {
		require.Error(x.T, err, "a node must not take a log that is gone for an empty one")
	}
	if err == nil {
		require.NoError(x.T, b.Close())
		return
	}
	x.nodes[id].disk, _ = disk.Image(vfs.Empty)
}

// cutOrHeal starts a network fault, or heals the oldest one.
func (x *random) cutOrHeal(id int32) {
	name := fmt.Sprintf("n%d", id)
	rule, what := netsim.Rule{From: name, DelayMin: 20 * time.Millisecond, DelayMax: 100 * time.Millisecond}, "slow"
	switch x.rng.IntN(6) {
	case 0, 1, 2:
		if len(x.heal) > 0 {
			x.note("heal")
			x.heal[0]()
			x.heal = x.heal[1:]
			return
		}
		x.note("cut %d", id)
		x.heal = append(x.heal, x.Cut(id))
		return
	case 3:
		rule, what = netsim.Rule{From: name, Drop: true}, "mute"
	case 4:
		rule, what = netsim.Rule{To: name, Drop: true}, "deafen"
	}
	x.note("%s %d", what, id)
	undo := x.Net.Shape([]netsim.Rule{rule})
	x.heal = append(x.heal, func() { undo() })
}

// judge compares a node's log with what was acknowledged and read.
func (x *random) judge(id int32) {
	have := map[string]int64{}
	start, texts := x.kept(id)
	x.started(id, start)
	for i, text := range texts {
		if _, twice := have[text]; twice {
			require.Fail(x.T, "twice", "node %d has %s twice", id, text)
		}
		at := start + int64(i)
		have[text] = at
		if at < int64(len(x.read)) && x.read[at] != "" && x.read[at] != text {
			require.Fail(x.T, "not what was read", "node %d has %s at %d, where %s was read", id, text, at, x.read[at])
		}
	}
	require.GreaterOrEqual(x.T, start+int64(len(have)), int64(len(x.read)), "node %d has less than was read", id)
	for text, offset := range x.acked {
		if at, ok := have[text]; offset >= start && (!ok || at != offset) {
			require.Fail(x.T, "not what was acknowledged", "node %d: %s was acknowledged at %d: there %v, at %d", id, text, offset, ok, at)
		}
	}
	if x.mode.Check != nil {
		x.mode.Check(x.World, id)
	}
}

// started judges where a node's log starts: it keeps as much as the options say, and has removed
// something if it may.
func (x *random) started(id int32, start int64) {
	if x.Keeps == 0 {
		require.Zero(x.T, start)
		return
	}
	if start == 0 {
		require.Less(x.T, x.Broker(id).State().End, 3*x.Keeps, "old messages were not removed")
	}
	v, err := x.view(id)
	require.NoError(x.T, err)
	if first := v.Part.Batches(start, v.Part.LogEnd(), 1); len(first) > 0 {
		require.GreaterOrEqual(x.T, x.Broker(id).State().End-first[0].Start, x.Keeps)
	}
}
