// Package exits derives when a node exited by itself or failed to start, its last lines, and the
// circumstances: the state of its disk, and what the faults and the machine were doing. None of them
// depends on the server's exit code. The package does not know what a guarantee allows.
//
// The output has been masked. Each phrase by which an exit is judged must be one that package secret keeps.
package exits

import (
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

const (
	// reactionTime is how long a node may keep serving before it reacts to the state of its disk.
	reactionTime = int64(3 * time.Second)
	// steadyTime is how long a node must run to count as recovered, if it neither serves nor catches up.
	steadyTime = int64(30 * time.Second)
	// openingTime is how long a server may listen before it has opened its data.
	openingTime = int64(2 * time.Second)
)

// Exit statuses above signalBase stand for signals.
const (
	signalBase = 128
	sigabrt    = 6
	sigbus     = 7
	sigkill    = 9
)

// crashSignals names the signals with which a process crashes.
var crashSignals = map[int]string{4: "SIGILL", 5: "SIGTRAP", sigabrt: "SIGABRT", sigbus: "SIGBUS", 8: "SIGFPE", 11: "SIGSEGV"}

// goFaultPattern matches the message with which Go's runtime reports an invalid operation.
var goFaultPattern = regexp.MustCompile(`^(panic: runtime error:|SIG(SEGV|ILL|FPE):|fatal error: unexpected signal)`)

// Exit is a histories.NoteExit of a run.
type Exit struct {
	*histories.Noted
	run     *recorded.Run
	started int64 // ns
}

// Of returns the exits of a run, in order.
func Of(run *recorded.Run) (all []Exit) {
	for i := range run.Events.Notes {
		if n := &run.Events.Notes[i]; n.Note == histories.NoteExit && n.Exit != nil {
			all = append(all, Exit{n, run, n.Time - n.Exit.Uptime})
		}
	}
	return all
}

// Output returns the last lines that the process wrote.
func (e Exit) Output() string { return strings.Join(e.Exit.LastLines, "\n") }

// LinesUntilReason returns the last lines of output, without those of a shutdown that followed a fatal error.
func (e Exit) LinesUntilReason() []string {
	lines := e.Exit.LastLines
	if fatal := fatalError(lines); fatal != "" {
		return lines[:slices.Index(lines, fatal)+1]
	}
	return lines
}

// Signal returns the number of the signal that ended the process, or 0.
func (e Exit) Signal() int {
	const maxSignal = 31
	if n := e.Exit.Status - signalBase; n > 0 && n <= maxSignal {
		return n
	}
	return 0
}

// IsProgramFault reports whether the processor or Go's runtime stopped the process for an invalid operation.
// No server chooses to exit in that way. One may abort, and a mapped file raises SIGBUS on a full or failing disk.
func (e Exit) IsProgramFault() bool {
	isFaultSignal := e.SignalName() != "" && e.Signal() != sigabrt && e.Signal() != sigbus
	return isFaultSignal || goFaultPattern.MatchString(e.Exit.Panic)
}

// SignalName returns the name of the signal with which the process crashed, or "".
func (e Exit) SignalName() string { return crashSignals[e.Signal()] }

// Status returns "exit code N" or "signal N".
func (e Exit) Status() string {
	if e.Signal() != 0 {
		return fmt.Sprint("signal ", e.Signal())
	}
	return fmt.Sprint("exit code ", e.Exit.Status)
}

// IsFailedStart reports whether the process exited before it had begun to work.
func (e Exit) IsFailedStart() bool {
	isRestart := e.started > e.run.LoadFrom
	wasOpening := !e.Exit.Listened || e.Exit.Uptime < openingTime
	return isRestart && wasOpening && !e.Exit.Stopping && firstServed(e.run, e.Node(), e.started) > e.Time
}

// IsExplainedByDisk reports whether the node stopped on a disk that was failing, full, corrupt or
// replaced. A correct server may do that, but it handles a disk's errors without a program fault.
func (e Exit) IsExplainedByDisk() bool {
	for fault := range e.ownFaults(failsDisk) {
		ranIntoFault := e.started < fault.From && e.Time <= fault.To
		sawErrors := e.Cause == histories.CauseDisk && e.started <= fault.To
		stoppedOnErrors := sawErrors && (e.blamesDisk() || !e.recoveredFrom(fault))
		if (ranIntoFault || stoppedOnErrors) && !e.IsProgramFault() {
			return true
		}
	}
	followsCrash := e.CrashAfterWipe() != nil
	for fault := range e.ownFaults(destroysFlushedData) {
		isCorrupt := fault.Harm == histories.HarmBits && e.run.Events.BitsOf(fault, e.Node()) >= e.Time
		isEmpty := fault.Harm == histories.HarmDisk && !e.recoveredFrom(fault) && !followsCrash
		if isCorrupt || isEmpty {
			return true
		}
	}
	return false
}

// blamesDisk reports whether the process chose to stop, and named a disk error as its reason. An earlier line
// of its output may be about an error that it survived.
func (e Exit) blamesDisk() bool {
	lines := e.Exit.LastLines
	choseToStop := e.Signal() == 0 || e.Signal() == sigabrt
	return choseToStop && (quotesDiskError(e.Exit.Panic) || e.Exit.Panic == "" && len(lines) > 0 && quotesDiskError(lines[len(lines)-1]))
}

// IsDiskPanic reports whether a histories.NotePanic quotes an error that a fault made its node's disk
// return. Such a note is not dated, so nothing else can tie it to a fault.
func IsDiskPanic(run *recorded.Run, n *histories.Noted) bool {
	return quotesDiskError(n.Err) && run.Timeline.Any(timeline.Ever(), timeline.On(n.Node()), failsDisk)
}

// Follows reports whether the node had not yet recovered from a fault with this harm.
func (e Exit) Follows(harm histories.Harm) bool {
	isUnrecovered := func(fault *histories.Strike) bool { return !e.recoveredFrom(fault) }
	return e.run.Timeline.Any(timeline.Until(e.Time), timeline.On(e.Node()), timeline.Harming(harm), isUnrecovered)
}

// FollowsDamageElsewhere reports whether a fault had destroyed synced data of another node.
func (e Exit) FollowsDamageElsewhere() bool {
	return e.run.Timeline.Any(timeline.Until(e.Time), destroysFlushedData, e.affectsOthers)
}

// MayBeDueToMachine reports whether the test machine may have ended the process: it was killed by
// someone else, such as the kernel's OOM killer, or it says that it lacked memory or its port.
// A node that cannot start even for the recovery is more likely to trust a damaged length than to lack memory.
func (e Exit) MayBeDueToMachine() bool {
	output := e.Exit.Panic + e.Output()
	lacksMemory := containsAny(output, "out of memory", "outofmemoryerror", "cannot allocate memory") && !e.failsToStartForRecovery()
	return e.Signal() == sigkill || lacksMemory || containsAny(output, "address already in use")
}

// MayBeByDesign reports whether a fault gave the node a reason to exit that some servers document: it
// was removed from its group, its clock was wrong, or it started while other nodes were unreachable.
func (e Exit) MayBeByDesign() bool {
	if e.IsProgramFault() {
		return false
	}
	const hidesNodes = histories.Crashes | histories.StopsCleanly | histories.Freezes
	mayNeedPeers := e.IsFailedStart() && !e.failsToStartForRecovery()
	return slices.ContainsFunc(e.run.Events.Struck(), func(fault histories.Strike) bool {
		if fault.From > e.Time || fault.To < e.started {
			return false
		}
		isDisowned := (fault.RemovesReplica() || fault.Has(histories.ShiftsClock)) && slices.Contains(fault.Nodes, e.Node())
		hidesPeers := fault.Has(histories.CutsNetwork) || fault.Has(hidesNodes) && e.affectsOthers(&fault)
		return isDisowned && e.Time-reactionTime <= fault.To || mayNeedPeers && hidesPeers
	})
}

// failsToStartForRecovery reports whether the node also failed to start when no fault was active.
func (e Exit) failsToStartForRecovery() bool {
	return slices.ContainsFunc(Of(e.run), func(later Exit) bool {
		isAfterFaults := !e.run.Timeline.Any(timeline.Since(later.started))
		return later.Node() == e.Node() && isAfterFaults && later.IsFailedStart()
	})
}

func (e Exit) affectsOthers(fault *histories.Strike) bool {
	return slices.ContainsFunc(fault.Nodes, func(n string) bool { return n != e.Node() })
}

// ownFaults yields the node's faults before the exit that pass a filter.
func (e Exit) ownFaults(filter timeline.Filter) iter.Seq[*histories.Strike] {
	return e.run.Timeline.All(timeline.Until(e.Time), timeline.On(e.Node()), filter)
}

// recoveredFrom reports whether the node had worked normally between the heal of a fault and the exit.
func (e Exit) recoveredFrom(fault *histories.Strike) bool {
	if fault.To >= e.Time {
		return false
	}
	caughtUp := slices.ContainsFunc(e.run.Events.Notes, func(n histories.Noted) bool {
		return n.Note == histories.NoteCaughtUp && n.Node() == e.Node() && n.Time >= fault.To && n.Time+timeline.CatchUpGrace < e.Time
	})
	ranSteadily := e.Exit.Listened && max(e.started, fault.To)+steadyTime < e.Time
	return caughtUp || ranSteadily || firstServed(e.run, e.Node(), fault.To+reactionTime) <= e.Time
}

// firstServed returns when a node first completed an op that was invoked at or after a time, or histories.Never.
func firstServed(run *recorded.Run, node string, from int64) int64 {
	for inv, done := range run.Walk() {
		if done != nil && done.Type == histories.OK && done.Node == node && inv.Time >= from {
			return done.Time
		}
	}
	return histories.Never
}

func failsDisk(fault *histories.Strike) bool {
	return fault.Harm == histories.HarmWrites || fault.Has(histories.HangsDisk)
}

func destroysFlushedData(fault *histories.Strike) bool { return fault.Harm.DestroysFlushedData() }

// quotesDiskError reports whether a server's output has the system's text for EIO or ENOSPC.
func quotesDiskError(output string) bool {
	return containsAny(output, "input/output error", "no space left on device")
}

func containsAny(output string, phrases ...string) bool {
	output = strings.ToLower(output)
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(output, phrase) })
}
