package controller

import (
	"fmt"
	"maps"
	"strconv"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
)

// The settings of topics that the controller uses.
const (
	ConfigMinISR  = "min.insync.replicas"
	ConfigUnclean = "unclean.leader.election.enable"
	ConfigFlush   = "flush.messages"
)

func parseMinISR(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("bad setting %s=%q (want 1 or more)", ConfigMinISR, text)
	}
	return n, nil
}

// Command changes a Cluster. Exactly one field is set, and Standing only beside Defaults.
type Command struct {
	Defaults  *Defaults     `json:"defaults,omitempty"`
	Register  *Registration `json:"register,omitempty"`
	Unfence   *Process      `json:"unfence,omitempty"`
	Fence     *Process      `json:"fence,omitempty"`
	Leave     *Process      `json:"leave,omitempty"` // it is about to stop: others take over
	Alter     *Alteration   `json:"alter,omitempty"`
	Create    *Creation     `json:"create,omitempty"`
	Grow      *Creation     `json:"grow,omitempty"` // Partitions has only new ones, Before is their old number
	Delete    *uuid.UUID    `json:"delete,omitempty"`
	Configure *Settings     `json:"configure,omitempty"`
	Elect     *Election     `json:"elect,omitempty"`
	Reassign  *Reassignment `json:"reassign,omitempty"`
	// Leap raises the epochs of every partition by this number; see Controller.Recover.
	Leap     int32     `json:"leap,omitempty"`
	Standing *Standing `json:"standing,omitempty"`
}

// Registration registers a new process of a broker.
type Registration struct {
	Broker  int32  `json:"broker"`
	Process string `json:"process"`
	Disk    string `json:"disk"`
	By      string `json:"by"`    // the disk of the active controller, which sets it
	Clean   bool   `json:"clean"` // the previous process stopped cleanly, or there was none
}

// Process is a process of a broker, with its epoch.
type Process struct {
	Broker int32 `json:"broker"`
	Epoch  int64 `json:"epoch"`
}

// Alteration is a leader's request for another ISR (KIP-497).
type Alteration struct {
	Topic       uuid.UUID `json:"topic"`
	Partition   int32     `json:"partition"`
	By          Process   `json:"by"`
	LeaderEpoch int32     `json:"leader_epoch"`
	Epoch       int32     `json:"epoch"` // the partition's epoch that the leader knows
	ISR         []Process `json:"isr"`   // with the epochs that the replicas fetch with (KIP-903)
}

// Creation creates a topic or new partitions.
type Creation struct {
	ID         uuid.UUID         `json:"id"`
	Name       string            `json:"name,omitempty"`
	Partitions [][]int32         `json:"partitions,omitempty"` // the replicas of each
	Before     int               `json:"before,omitempty"`
	Configs    map[string]string `json:"configs,omitempty"`
}

// Settings changes a topic's settings. It has the change and not the result, so that two concurrent
// changes are both made.
type Settings struct {
	ID      uuid.UUID          `json:"id"`
	Set     map[string]*string `json:"set,omitempty"`     // null removes a setting
	Replace bool               `json:"replace,omitempty"` // remove all settings that are not in Set
}

// Change returns the settings of a topic after a change.
func (s *Settings) Change(old map[string]string) map[string]string {
	configs := make(map[string]string)
	if !s.Replace {
		maps.Copy(configs, old)
	}
	for name, value := range s.Set {
		if value == nil {
			delete(configs, name)
		} else {
			configs[name] = *value
		}
	}
	return configs
}

// Election asks for another leader of a partition. It is the preferred one. With Unclean, it is one
// that may lack messages, if nobody else can lead.
type Election struct {
	Topic     uuid.UUID `json:"topic"`
	Partition int32     `json:"partition"`
	Unclean   bool      `json:"unclean,omitempty"`
	// Broker is the new leader. 0: the preferred one, or with Unclean the first replica that is
	// alive.
	Broker int32 `json:"broker,omitempty"`
	// Seen, with Unclean, is the leader epoch in which the operator has compared the replicas. In a
	// later one, others may have more. 0: any epoch will do.
	Seen int32 `json:"seen,omitempty"`
	// Process, with Unclean, is the process of Broker whose log the operator has compared. A later
	// one may have less. Empty: any process will do.
	Process string `json:"process,omitempty"`
}

// Reassignment moves a partition to other replicas. Without Replicas, it cancels the present move.
type Reassignment struct {
	Topic     uuid.UUID `json:"topic"`
	Partition int32     `json:"partition"`
	Replicas  []int32   `json:"replicas,omitempty"`
}

// Refusal says why a command was refused. Code is Kafka's.
type Refusal struct {
	Code int16  `json:"code"`
	Text string `json:"text"`
}

// Error implements error.
func (r *Refusal) Error() string { return r.Text }

// Unwrap returns Kafka's error.
func (r *Refusal) Unwrap() error { return kerr.ErrorForCode(r.Code) }

func refuse(code *kerr.Error, format string, args ...any) *Refusal {
	return &Refusal{Code: code.Code, Text: fmt.Sprintf(format, args...)}
}
