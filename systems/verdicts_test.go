// Apart from the controls, each history has one broker bug that its faults cannot explain, inside the
// window of an exemption of a real system.

package systems_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/systems"
)

// story builds a history of three nodes and one partition, which n1 leads.
type story struct {
	*histtest.Builder
	log    []int64 // the values in the partition
	sent   int64
	faults int
}

func newStory() *story {
	r := &story{Builder: histtest.New()}
	r.Did(histories.NewGroupNote(0, "n1", "n2", "n3"))
	r.send(3)
	r.Poll(2, 0, 0).On("n1").OK(3, histtest.Msgs(0, r.log...)...)
	r.At(5 * time.Second)
	return r
}

func (r *story) send(n int) {
	for range n {
		r.sent++
		r.Send(1, 0, r.sent).On("n1").OK(int64(len(r.log)))
		r.log = append(r.log, r.sent)
	}
}

// fault injects and heals a fault, with one rejected send in between.
func (r *story) fault(name string, e histories.Event, dropped *histories.Dropped, nodes ...string) {
	r.faults++
	r.sent++
	e.Strike = r.faults
	r.Did(histories.NewInject(name, e, nodes...))
	r.Send(1, 0, r.sent).On("n1").Fail()
	heal := histories.NewHeal(name, r.faults, nodes...)
	heal.Effect, heal.Event.Outcome, heal.Event.Dropped = "done", histories.OutcomeEffective, dropped
	r.Did(heal)
	for _, n := range nodes {
		r.Did(histories.NewNote(histories.NoteCaughtUp, n))
	}
}

func (r *story) finish() {
	r.Recovered("")
	r.Final(9, 0, 0).On("n1").OK(int64(len(r.log)), histtest.Msgs(0, r.log...)...)
}

var power = histories.Event{Harm: histories.HarmUnsynced, Traits: histories.Crashes}

func killFollower(r *story) {
	r.fault("kill", histories.Event{Harm: histories.HarmNone, Traits: histories.Crashes}, nil, "n3")
}

// emptyPowerLoss is a power loss that was measured to drop nothing on any node.
func emptyPowerLoss(r *story) {
	all := []string{"n1", "n2", "n3"}
	r.fault("power", power, &histories.Dropped{Nodes: all}, all...)
}

func anHourAfterKill(r *story) { killFollower(r); r.At(time.Hour) }

func noBug(r *story) { r.send(3); r.finish() }

// skip omits a record from the middle of a response. The record is in the final log.
func skip(r *story) {
	r.send(3)
	r.Poll(2, 0, 3).On("n1").OK(6, slices.Delete(histtest.Msgs(3, r.log[3:]...), 1, 2)...)
	r.finish()
}

// duplicate stores a record of an idempotent producer twice.
func duplicate(r *story) {
	r.send(1)
	r.log = append(r.log, r.sent)
	r.send(2)
	r.finish()
}

// hole loses a record between two survivors of the same leader.
func hole(r *story) {
	r.send(3)
	r.Recovered("")
	r.Final(9, 0, 0).On("n1").OK(6, slices.Delete(histtest.Msgs(0, r.log...), 4, 5)...)
}

// verdict checks a history. config is "TARGET MODE OPTION=VALUE...".
func verdict(t *testing.T, r *story, workload, config string) (string, string) {
	t.Helper()
	words, catalog := strings.Fields(config), systems.Catalog()
	c := target.Config{Mode: words[1], Nodes: 3, Options: map[string]string{}}
	for _, option := range words[2:] {
		key, value, _ := strings.Cut(option, "=")
		c.Options[key] = value
	}
	in := judge.Input{History: r.History(), NoScans: true}
	for _, system := range catalog.Targets {
		if system.Name != words[0] {
			continue
		}
		var err error
		if c.Options, err = system.Effective(c); err != nil {
			t.Fatal(err)
		}
		if in.Promise, err = system.Promise(c); err != nil {
			t.Fatal(err)
		}
	}
	for _, w := range catalog.Workloads {
		if w.Name == workload {
			in.Rules = w.Judging
		}
	}
	j := judge.Judge(t.Context(), in)
	detail := strings.Join(j.Unknown, "; ")
	for _, a := range j.Anomalies {
		detail += fmt.Sprintf("\n%d %s: %s", a.Count, a.Class, a.Why)
	}
	return j.Verdict(), detail
}

func expect(t *testing.T, want string, r *story, workload, config string) {
	t.Helper()
	if got, detail := verdict(t, r, workload, config); got != want {
		t.Errorf("got %s, want %s: %s", got, want, detail)
	}
}

const strictKafka = "kafka kraft min.insync.replicas=2"

func TestAnomaliesWithoutALoss(t *testing.T) {
	for _, c := range []struct {
		name, config string
		fault, bug   func(*story)
		want         string
	}{
		{"control: no bug", strictKafka, emptyPowerLoss, noBug, "valid"},
		{"control: skip", strictKafka, killFollower, skip, "invalid"},
		{"control: duplicate", strictKafka, killFollower, duplicate, "invalid"},
		{"control: hole", strictKafka, emptyPowerLoss, hole, "invalid"},
		{"control: hole with acks=1", "kafka kraft acks=1", killFollower, hole, "invalid"},

		{"skip with acks=1", "kafka kraft acks=1", killFollower, skip, "invalid"},
		{"skip after an empty power loss", strictKafka, emptyPowerLoss, skip, "invalid"},
		{"duplicate after an empty power loss", strictKafka, emptyPowerLoss, duplicate, "invalid"},
		{"skip an hour later", "rocketmq controller allAckInSyncStateSet=false", anHourAfterKill, skip, "invalid"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newStory()
			c.fault(r)
			c.bug(r)
			expect(t, c.want, r, "log", c.config)
		})
	}
}

// A transaction is open during the fault and is aborted after it. Its record is visible anyway.
func TestAbortedRead(t *testing.T) {
	for name, fault := range map[string]func(*story){"control: kill": killFollower, "empty power loss": emptyPowerLoss} {
		t.Run(name, func(t *testing.T) {
			r := newStory()
			by := histories.Transactor{ID: "a", Protocol: histories.TxnProtocolV2}
			aborted := r.Txn(3, 1).By(by)
			aborted.Send(0, 100).OK(3)
			fault(r)
			aborted.Abort().Done()
			by.ID = "b" // producer a never commits anything
			committed := r.Txn(4, 2).By(by)
			committed.Send(0, 200).OK(5)
			committed.Commit().Done()
			r.Recovered("")
			all := append(histtest.Msgs(0, 1, 2, 3, 100), histtest.Msgs(5, 200)...)
			r.Final(8, 0, 0).Next(7).OK(7, all...)
			r.Final(9, 0, 0).Stable(7).OK(7, all...)
			expect(t, "invalid", r, "txn", strictKafka)
		})
	}
}

// A power loss takes many unflushed records, which is allowed. An hour later, one is lost without a fault.
func TestViolationAfterManyAllowedLosses(t *testing.T) {
	for name, allowed := range map[string]int{"few": 5, "many": 20_001} {
		t.Run(name, func(t *testing.T) {
			r := newStory()
			r.send(allowed)
			r.fault("power", power, nil, "n1", "n2", "n3")
			r.log = r.log[:3]
			r.send(allowed + 10)
			r.At(time.Hour)
			r.send(1)
			r.log = r.log[:len(r.log)-1]
			r.finish()
			expect(t, "invalid", r, "log", strictKafka)
		})
	}
}

// An indeterminate send that was never stored is no loss, and explains nothing.
func TestAMissingIndeterminateSendExcusesNothing(t *testing.T) {
	for _, bug := range []func(*story){skip, duplicate} {
		r := newStory()
		killFollower(r)
		r.Send(7, 0, 999).On("n1").Info()
		bug(r)
		expect(t, "invalid", r, "log", "kafka kraft acks=1")
	}
}

func TestOnlyAnEarlierDiskFaultExcusesADivergence(t *testing.T) {
	fsync := func(r *story) { r.fault("fsync", histories.Event{Harm: histories.HarmWrites}, nil, "n2") }
	for want, faultFirst := range map[string]bool{"unknown": true, "invalid": false} {
		for _, later := range []int{0, 3} {
			r := newStory()
			if faultFirst {
				fsync(r)
			}
			r.At(13*time.Second).Send(7, 0, 999).On("n3").Info()
			r.send(1 + later)
			r.At(54 * time.Second)
			if !faultFirst {
				fsync(r)
			}
			r.finish()
			end, diverged := int64(len(r.log)), slices.Replace(slices.Clone(r.log), 3, 4, 999)
			r.Scan(10, "n1", 0, 0).OK(end, histtest.Msgs(0, r.log...)...)
			r.Scan(11, "n2", 0, 0).OK(end, histtest.Msgs(0, diverged...)...)
			r.Scan(12, "n3", 0, 0).OK(end, histtest.Msgs(0, r.log...)...)
			expect(t, want, r, "log", "nats jetstream sync_interval=always")
		}
	}
}

func TestOnlyAnEarlierPowerLossExcusesAStoredDuplicate(t *testing.T) {
	for want, faultFirst := range map[string]bool{"permitted": true, "invalid": false} {
		r := newStory()
		if faultFirst {
			r.fault("power", power, nil, "n2")
		}
		r.send(1)
		r.log = append(r.log, r.sent)
		r.send(2)
		r.At(time.Minute).Poll(2, 0, 0).OK(7, histtest.Msgs(0, 1)...)
		r.fault("power", power, nil, "n2")
		r.finish()
		expect(t, want, r, "log", "nats jetstream")
	}
}
