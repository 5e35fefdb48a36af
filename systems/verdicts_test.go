// These tests verify that the exemptions of real systems do not hide bugs. Except in the control
// cases, each history contains one broker bug that its faults cannot explain, at a time when an
// exemption is active.

package systems_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/systems"
)

// scenario builds a history of three nodes and one partition, which n1 leads.
type scenario struct {
	*histtest.Builder
	log    []int64 // the values in the partition
	sent   int64
	faults int

	storedAt func(*recorded.Send) int64 // when the disks get a message; nil for a run without their trace
}

func newScenario() *scenario {
	s := &scenario{Builder: histtest.New()}
	s.Did(histories.NewGroupNote(0, "n1", "n2", "n3"))
	s.send(3)
	s.Poll(2, 0, 0).On("n1").OK(3, histtest.Msgs(0, s.log...)...)
	s.At(5 * time.Second)
	return s
}

func (s *scenario) send(n int) {
	for range n {
		s.sent++
		s.Send(1, 0, s.sent).On("n1").OK(int64(len(s.log)))
		s.log = append(s.log, s.sent)
	}
}

// injectFault injects and heals a fault, with one rejected send in between.
func (s *scenario) injectFault(name string, e histories.Event, dropped *histories.Dropped, nodes ...string) {
	s.faults++
	s.sent++
	e.Strike = s.faults
	s.Did(histories.NewInject(name, e, nodes...))
	s.Send(1, 0, s.sent).On("n1").Fail()
	heal := histories.NewHeal(name, s.faults, nodes...)
	heal.Effect, heal.Event.Outcome, heal.Event.Dropped = "done", histories.OutcomeEffective, dropped
	s.Did(heal)
	for _, n := range nodes {
		s.Did(histories.NewNote(histories.NoteCaughtUp, n))
	}
}

// finish records the cluster's recovery and a final read of the whole log.
func (s *scenario) finish() {
	s.Recovered("")
	s.Final(9, 0, 0).On("n1").OK(int64(len(s.log)), histtest.Msgs(0, s.log...)...)
}

var powerLossEvent = histories.Event{Harm: histories.HarmUnsynced, Traits: histories.Crashes}

func killFollower(s *scenario) {
	s.injectFault("kill", histories.Event{Harm: histories.HarmNone, Traits: histories.Crashes}, nil, "n3")
}

// losslessPowerLoss injects a power loss that is known to have dropped no data on any node.
func losslessPowerLoss(s *scenario) {
	all := []string{"n1", "n2", "n3"}
	s.injectFault("power", powerLossEvent, &histories.Dropped{Nodes: all}, all...)
}

func killFollowerAndWaitAnHour(s *scenario) { killFollower(s); s.At(time.Hour) }

func noBug(s *scenario) { s.send(3); s.finish() }

// skipRecord omits a record from the middle of a response. The record is in the final log.
func skipRecord(s *scenario) {
	s.send(3)
	s.Poll(2, 0, 3).On("n1").OK(6, slices.Delete(histtest.Msgs(3, s.log[3:]...), 1, 2)...)
	s.finish()
}

// duplicateRecord stores a record of an idempotent producer twice.
func duplicateRecord(s *scenario) {
	s.send(1)
	s.log = append(s.log, s.sent)
	s.send(2)
	s.finish()
}

// loseMiddleRecord loses a record between two surviving records that the same leader acknowledged.
func loseMiddleRecord(s *scenario) {
	s.send(3)
	s.Recovered("")
	s.Final(9, 0, 0).On("n1").OK(6, slices.Delete(histtest.Msgs(0, s.log...), 4, 5)...)
}

// checkHistory returns the verdict for a scenario, and the details. config is "TARGET MODE
// OPTION=VALUE...".
func checkHistory(t *testing.T, s *scenario, workload, config string) (string, string) {
	t.Helper()
	words, catalog := strings.Fields(config), systems.Catalog()
	c := target.Config{Mode: words[1], Nodes: 3, Options: map[string]string{}}
	for _, option := range words[2:] {
		key, value, _ := strings.Cut(option, "=")
		c.Options[key] = value
	}
	in := judge.Input{History: s.History(), NoScans: true}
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

func assertVerdict(t *testing.T, want string, s *scenario, workload, config string) {
	t.Helper()
	if got, detail := checkHistory(t, s, workload, config); got != want {
		t.Errorf("got %s, want %s: %s", got, want, detail)
	}
}

const strictKafka = "kafka kraft min.insync.replicas=2"

func TestAnomaliesWithoutAllowedLossAreViolations(t *testing.T) {
	for _, c := range []struct {
		name, config string
		fault, bug   func(*scenario)
		want         string
	}{
		{"control: no bug", strictKafka, losslessPowerLoss, noBug, "valid"},
		{"control: skip", strictKafka, killFollower, skipRecord, "invalid"},
		{"control: duplicate", strictKafka, killFollower, duplicateRecord, "invalid"},
		{"control: hole", strictKafka, losslessPowerLoss, loseMiddleRecord, "invalid"},
		{"control: hole with acks=1", "kafka kraft acks=1", killFollower, loseMiddleRecord, "invalid"},

		{"skip with acks=1", "kafka kraft acks=1", killFollower, skipRecord, "invalid"},
		{"skip after a lossless power loss", strictKafka, losslessPowerLoss, skipRecord, "invalid"},
		{"duplicate after a lossless power loss", strictKafka, losslessPowerLoss, duplicateRecord, "invalid"},
		{"skip an hour later", "rocketmq controller allAckInSyncStateSet=false", killFollowerAndWaitAnHour, skipRecord, "invalid"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScenario()
			c.fault(s)
			c.bug(s)
			assertVerdict(t, c.want, s, "log", c.config)
		})
	}
}

// A transaction is open during the fault and is aborted after it. Its record is visible anyway.
func TestAbortedReadIsViolationDespiteFault(t *testing.T) {
	for name, fault := range map[string]func(*scenario){"control: kill": killFollower, "lossless power loss": losslessPowerLoss} {
		t.Run(name, func(t *testing.T) {
			s := newScenario()
			producer := histories.Transactor{ID: "a", Protocol: histories.TxnProtocolV2}
			aborted := s.Txn(3, 1).By(producer)
			aborted.Send(0, 100).OK(3)
			fault(s)
			aborted.Abort().Done()
			producer.ID = "b" // producer a never commits anything
			committed := s.Txn(4, 2).By(producer)
			committed.Send(0, 200).OK(5)
			committed.Commit().Done()
			s.Recovered("")
			all := append(histtest.Msgs(0, 1, 2, 3, 100), histtest.Msgs(5, 200)...)
			s.Final(8, 0, 0).Next(7).OK(7, all...)
			s.Final(9, 0, 0).Stable(7).OK(7, all...)
			assertVerdict(t, "invalid", s, "txn", strictKafka)
		})
	}
}

// A power loss destroys many unflushed records, which is allowed. An hour later, another record is
// lost without a fault.
func TestViolationAfterManyAllowedLosses(t *testing.T) {
	for name, allowed := range map[string]int{"few": 5, "many": 20_001} {
		t.Run(name, func(t *testing.T) {
			s := newScenario()
			s.send(allowed)
			s.injectFault("power", powerLossEvent, nil, "n1", "n2", "n3")
			s.log = s.log[:3]
			s.send(allowed + 10)
			s.At(time.Hour)
			s.send(1)
			s.log = s.log[:len(s.log)-1]
			s.finish()
			assertVerdict(t, "invalid", s, "log", strictKafka)
		})
	}
}

// An indeterminate send that was never stored is not a loss, so it cannot explain other anomalies.
func TestMissingIndeterminateSendGrantsNoExemption(t *testing.T) {
	for _, bug := range []func(*scenario){skipRecord, duplicateRecord} {
		s := newScenario()
		killFollower(s)
		s.Send(7, 0, 999).On("n1").Info()
		bug(s)
		assertVerdict(t, "invalid", s, "log", "kafka kraft acks=1")
	}
}

// Kafka with one replica loses a message. The only power loss dropped data of another partition.
func TestAnotherFaultDoesNotWidenAPowerLoss(t *testing.T) {
	for name, c := range map[string]struct {
		harm histories.Harm
		part int32
		want string
	}{
		"pause":                     {histories.HarmNone, 1, "invalid"},
		"full disk":                 {histories.HarmWrites, 1, "invalid"},
		"removal":                   {histories.HarmMembers, 1, "invalid"},
		"control: data was dropped": {histories.HarmWrites, 0, "permitted"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario()
			s.send(1)
			s.injectFault("other", histories.Event{Harm: c.harm}, nil, "n3")
			files := []histories.DroppedFile{{Node: "n1", Bytes: 99, Parts: []int32{c.part}}}
			s.injectFault("power", powerLossEvent, &histories.Dropped{Nodes: []string{"n1"}, Files: files}, "n1")
			s.log = s.log[:3]
			s.finish()
			assertVerdict(t, c.want, s, "log", "kafka kraft replication.factor=1 min.insync.replicas=1")
		})
	}
}

// A minute after all NATS servers lost power and caught up, the message at offset 4 is lost. The
// other replicas have it, and differ from the leader from an older offset, or only there.
func TestLossAfterRecoveryNeedsAnOlderDivergence(t *testing.T) {
	for want, divergedBefore := range map[string]bool{"permitted": true, "invalid": false} {
		s := newScenario()
		powerLossOnAllNodes(s)
		s.At(time.Minute)
		s.send(3)
		s.Recovered("")
		whole, final := s.messages(), slices.Delete(s.messages(), 4, 5)
		if divergedBefore {
			whole = slices.Delete(whole, 2, 3)
		}
		s.Final(9, 0, 0).On("n1").OK(6, final...)
		s.Scan(10, "n1", 0, 0).OK(6, final...)
		s.Scan(11, "n2", 0, 0).OK(6, whole...)
		s.Scan(12, "n3", 0, 0).OK(6, whole...)
		assertVerdict(t, want, s, "log", "nats jetstream")
	}
}

func TestOnlyEarlierDiskFaultExemptsDivergence(t *testing.T) {
	fsync := func(s *scenario) { s.injectFault("fsync", histories.Event{Harm: histories.HarmWrites}, nil, "n2") }
	for want, faultFirst := range map[string]bool{"unknown": true, "invalid": false} {
		for _, later := range []int{0, 3} {
			s := newScenario()
			if faultFirst {
				fsync(s)
			}
			s.At(13*time.Second).Send(7, 0, 999).On("n3").Info()
			s.send(1 + later)
			s.At(54 * time.Second)
			if !faultFirst {
				fsync(s)
			}
			s.finish()
			end, diverged := int64(len(s.log)), slices.Replace(slices.Clone(s.log), 3, 4, 999)
			s.Scan(10, "n1", 0, 0).OK(end, histtest.Msgs(0, s.log...)...)
			s.Scan(11, "n2", 0, 0).OK(end, histtest.Msgs(0, diverged...)...)
			s.Scan(12, "n3", 0, 0).OK(end, histtest.Msgs(0, s.log...)...)
			assertVerdict(t, want, s, "log", "nats jetstream sync_interval=always")
		}
	}
}

func TestOnlyEarlierPowerLossExemptsStoredDuplicate(t *testing.T) {
	for want, faultFirst := range map[string]bool{"permitted": true, "invalid": false} {
		s := newScenario()
		if faultFirst {
			s.injectFault("power", powerLossEvent, nil, "n1", "n2")
		}
		s.send(1)
		s.log = append(s.log, s.sent)
		s.send(2)
		s.At(time.Minute).Poll(2, 0, 0).OK(7, histtest.Msgs(0, 1)...)
		s.injectFault("power", powerLossEvent, nil, "n1", "n2")
		s.finish()
		assertVerdict(t, want, s, "log", "nats jetstream")
	}
}
