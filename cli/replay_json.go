// This file builds the JSON output of `assay replay`.

package cli

import (
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/replay"
)

// replayResult is the JSON form of replay.Result, which describes the fields.
type replayResult struct {
	Verdict     string            `json:"verdict"` // reproduced, diverged, interrupted or error
	Exit        int               `json:"exit"`
	Error       string            `json:"error,omitempty"`
	Replays     int               `json:"replays"`
	Identical   int               `json:"identical"`
	SameOutcome int               `json:"same_outcome"`
	Simulated   bool              `json:"simulated"`
	Inexact     string            `json:"inexact,omitempty"`
	OtherBuild  bool              `json:"other_build"`
	Killed      bool              `json:"killed,omitempty"`
	UntilMS     int64             `json:"until_ms,omitempty"`
	Difference  *replayDifference `json:"difference,omitempty"`
	Run         string            `json:"run,omitempty"`
	Nodes       []replayNode      `json:"nodes,omitempty"`
}

type replayDifference struct {
	File     string `json:"file"`
	Line     int    `json:"line"`
	AtMS     int64  `json:"at_ms"`
	Original string `json:"original"`
	Replay   string `json:"replay"`
	Run      string `json:"run"`
}

type replayNode struct {
	Node          string `json:"node"`
	Group         int    `json:"group"`
	Up            bool   `json:"up"`
	Role          string `json:"role"`
	Epoch         int64  `json:"epoch"`
	LogEnd        int64  `json:"log_end"`
	HighWatermark int64  `json:"high_watermark"`
	Refused       string `json:"refused,omitempty"`
	Detail        string `json:"detail,omitempty"`
}

// newReplayResult describes the replays that completed. failure is the error that ended them, or nil.
func newReplayResult(r *replay.Result, failure error) replayResult {
	verdict, exit := replayVerdict(r, r.Asked.Runs)
	result := replayResult{
		Verdict: strings.ToLower(verdict), Exit: exit, Replays: r.Runs, Identical: r.Identical, SameOutcome: r.Same,
		Simulated: r.Exact, Inexact: r.Inexact, OtherBuild: r.OtherBuild, Killed: r.Killed,
		UntilMS: r.Until.Milliseconds(), Run: r.Run,
	}
	if failure != nil {
		result.Verdict, result.Exit, result.Error = judge.VerdictName(judge.ExitError), judge.ExitError, oneLine(failure)
	}
	if d := r.First; d != nil {
		result.Difference = &replayDifference{
			File: d.File, Line: d.Line, AtMS: d.At.Milliseconds(), Original: d.Want, Replay: d.Got, Run: d.Run,
		}
	}
	for group, nodes := range r.States {
		for i := range nodes {
			n := &nodes[i]
			result.Nodes = append(result.Nodes, replayNode{
				Node: string(n.Node), Group: group, Up: n.Up, Role: n.Role, Epoch: n.Epoch,
				LogEnd: n.End, HighWatermark: n.Committed, Refused: n.Refused, Detail: n.Detail,
			})
		}
	}
	return result
}
