package harness

import (
	"encoding/json"
	"time"
)

// ManifestFormat is the version of the manifest's JSON form and of the history beside it. Older
// formats can still be read. Histories of format 1 have no events (histories.Event). Up to format
// 2, Nodes included dedicated controllers. Format 4 added fault traits, fault outcomes and error codes.
const ManifestFormat = 4

// Manifest describes a run, with everything needed to recheck its history or repeat it. It is
// written before the run starts (histories.ManifestFile).
type Manifest struct {
	Format   int         `json:"format"` // ManifestFormat
	Versions Versions    `json:"versions"`
	Start    time.Time   `json:"start"` // wall clock
	Env      string      `json:"env"`   // sim, docker, local
	Target   string      `json:"target"`
	Mode     string      `json:"mode"`
	Nodes    int         `json:"nodes"` // as in `--nodes`: without dedicated controllers
	Workload string      `json:"workload"`
	Nemesis  []string    `json:"nemesis"` // the faults as on the command line; empty: none
	Seed     uint64      `json:"seed"`
	Load     LoadProfile `json:"load"`
	// Options are the effective options, including defaults. The "version" option holds the version
	// that actually ran.
	Options map[string]string `json:"options"`
	// Randomized lists the values chosen at random by --nemesis swarm: options, and the settings
	// nodes, rate, clients and interval.
	Randomized []string `json:"drawn,omitempty"`
	Plan       Plan     `json:"plan"`
	Command    []string `json:"command"`   // the command line of the run
	Reproduce  string   `json:"reproduce"` // the command that runs the same experiment again
	// Reachable lists the combinations of cluster state and fault that --nemesis swarm can attempt
	// in this run.
	Reachable []string `json:"reachable,omitempty"`
	// Waived has the promises that a standard test need not test. Untestable says, by promise, why its plan
	// has no attack on one.
	Waived     []string          `json:"waived,omitempty"`
	Untestable map[string]string `json:"untestable,omitempty"`
	// Compose means that the cluster was a Compose project, into which assay itself injected the faults.
	Compose bool `json:"compose,omitempty"`
	// Scripted means that a test's script chose the faults, so Plan is empty and only Reproduce repeats
	// the run. ScriptFailure is why the script failed, if it did.
	Scripted      bool   `json:"scripted,omitempty"`
	ScriptFailure string `json:"script_failure,omitempty"`
	// Evidence has the SHA-256 of each uncompressed file that the checks read beside the history, by name. It
	// is nil until the run is over, and in runs of versions up to 42f284bc.
	Evidence map[string]string `json:"evidence,omitzero"`
	// Recording holds the inputs and expected results for replaying the run.
	Recording Recording `json:"recording,omitzero"`
}

// Recording holds the data needed to replay a run. A simulation replays byte for byte on machines
// that support it.
type Recording struct {
	Build   string `json:"build"`             // build id of the program; empty: none
	Inexact string `json:"inexact,omitempty"` // why a replay may differ; empty if it is exact
	// Draws is the seed of the Go runtime's random numbers. 0: the seed of the run.
	Draws uint64 `json:"draws,omitempty"`
	// Seeded means that the Go runtime's random numbers were seeded. See internal/process/exactproc.
	Seeded bool `json:"seeded"`
	// Ordered means that the program's threads ran one at a time during startup.
	Ordered bool            `json:"ordered"`
	Still   bool            `json:"still"` // the program's real clock was frozen
	Spec    json.RawMessage `json:"spec"`  // the experiment, as requested
	// SHA256 is the hash of the history, the nodes' events and their logs. Empty until the run is
	// over.
	SHA256 string `json:"sha256,omitempty"`
	// Stopped is the virtual time at which the run was interrupted. 0: it was not.
	Stopped  time.Duration `json:"stopped_ns,omitempty"`
	ReplayOf string        `json:"replay_of,omitempty"` // directory of the replayed run
}

// Versions lists the software versions used in a run.
type Versions struct {
	Assay string `json:"assay"`
	Go    string `json:"go"`
	OS    string `json:"os"` // GOOS/GOARCH
	Image string `json:"image,omitempty"`
}

// LoadProfile holds the load parameters of a run.
type LoadProfile struct {
	Time         time.Duration `json:"time_ns"`
	Interval     time.Duration `json:"interval_ns"`
	Rate         float64       `json:"rate"`
	Clients      int           `json:"clients"`
	CheckTimeout time.Duration `json:"check_timeout_ns"`
}
