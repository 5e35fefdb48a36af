package target

import (
	"errors"
	"fmt"

	"github.com/assay-project/assay/checker/contract"
)

// ErrOtherSystem is returned by Target.ReadSettings for files that have none of its settings. An
// error that wraps it says what the files are instead.
var ErrOtherSystem = errors.New("the files are for another system")

// UserFile is a file supplied by the user.
type UserFile struct {
	Path string
	Text []byte // raw file contents
}

// Settings is the configuration that a system's own files describe.
type Settings struct {
	Config          // sets every option that the guarantee depends on, because assay's defaults differ
	Notes  []string // remarks that belong to no single setting

	Name     string    // the broker, topic or profile; may be empty if there is only one
	Deciding []Setting // the settings from which Config was derived
	// Exposed lists data loss risks that no option can express, such as a data directory in memory.
	// It maps a failure scenario, such as contract.LeaderDies, to the reason why all messages can
	// be lost in it.
	Exposed map[string]string
	// Exposures is like Exposed, with the size and remedy of each loss.
	Exposures []Exposure
	// Offsets means that these settings describe the storage of committed consumer offsets, which
	// is reported separately from messages.
	Offsets bool

	// Others are the remaining brokers, topics and profiles. Each is evaluated separately.
	Others []Settings
	// NotEvaluated are the parts of the files that none of the configurations covers.
	NotEvaluated []Unevaluated
	// Secondary means that the files also configure another system, which the user more likely
	// wants to evaluate.
	Secondary bool

	// Transactions are the settings of all brokers and clients that Target.Transactions needs.
	Transactions []Setting
	// TransactionLogs are the configurations of the transaction log, each with Offsets set.
	TransactionLogs []Settings
}

// Exposure is a risk of data loss that the target's options cannot express.
type Exposure struct {
	Scenarios []string // such as contract.LeaderDies
	Size      contract.Size
	Reason    string
	Remedy    string // the Step.Text of the change that removes the exposure; empty if there is none
	Unless    string // an option, as NAME=VALUE, that removes it; may be empty
	// WipesDisk means that the scenarios also lose the same data as a loss of the leader's disk.
	WipesDisk bool
}

// Unevaluated is a server, client or container in the user's files that the evaluation does not
// cover.
type Unevaluated struct {
	System string `json:"system"` // such as "redis"; empty if it was not recognized
	Name   string `json:"name"`
	File   string `json:"file"`
	Line   int    `json:"line"`
	Hint   string `json:"hint"` // how to evaluate it, or why that is impossible
	// Stores is StoresData or StoresMetadata for a stateful component, and otherwise empty.
	Stores string `json:"stores,omitempty"`
	// FaultTolerant means that the component is known to keep its state if one of its nodes is lost.
	FaultTolerant bool `json:"-"`
}

// The values of Unevaluated.Stores.
const (
	StoresData     = "data"     // its own data, as another broker or a database does
	StoresMetadata = "metadata" // state on which the brokers depend, as ZooKeeper does
)

func (u Unevaluated) String() string {
	text := fmt.Sprintf("%s (%s, line %d): %s", u.Name, u.File, u.Line, u.Hint)
	if u.System == "" {
		return text
	}
	return u.System + ": " + text
}

// Origin is the source of a Setting's value.
type Origin string

// The origins of a setting.
const (
	FromFile    Origin = "file"
	FromDefault Origin = "default" // the vendor's default
	FromFlag    Origin = "flag"
	FromPreset  Origin = "preset" // see Target.Implied
	Assumed     Origin = "assumed"
)

// OptNodes is the Setting.Option of the setting that determines Config.Nodes.
const OptNodes = "nodes"

// Setting is a setting that affects durability, together with the source of its value.
type Setting struct {
	Name   string `json:"name"` // as the system spells it
	Value  string `json:"value"`
	Source Origin `json:"source"`
	File   string `json:"file,omitempty"`
	Line   int    `json:"line,omitempty"`
	// Hint tells the user how to replace an assumption with a fact, usually with a flag.
	Hint string `json:"hint,omitempty"`

	// Option is the option that overrides the setting, or OptNodes. It is empty if none does.
	Option string `json:"-"`
	// Capped marks a replica count that the system limits to the number of nodes.
	Capped bool `json:"-"`
	// Alternatives are the other plausible values of an assumed setting, each given as the node
	// count and options that differ. The report mentions the assumption if an alternative changes
	// the result.
	Alternatives []Config `json:"-"`
	// Protects lists the failure scenarios whose result depends on this assumed setting, if no
	// option represents it.
	Protects []string `json:"-"`
	// Otherwise lists the losses that are possible if such an assumption is wrong. The report
	// mentions the assumption if they exceed the reported losses.
	Otherwise []Exposure `json:"-"`
}
