package harness

import "time"

// Strike is one planned fault injection. It takes place during the load: the phase of a run in
// which clients send requests.
type Strike struct {
	ID    int           `json:"id"`
	Fault string        `json:"fault"`
	At    time.Duration `json:"at_ns"`  // from the start of the load, or of its episode
	For   time.Duration `json:"for_ns"` // duration until the fault is healed
	Pick  uint64        `json:"pick"`   // seeds the random choices: nodes, partition sides, flipped bits
	// Scenario names the scripted fault schedule that this injection is a step of, if any. The
	// history records it for reports.
	Scenario string `json:"scenario,omitempty"`
	// Episode is the number, from 1, of the ordered group of injections that this one belongs to,
	// or 0. Either all injections of a plan have an episode, or none does. Episodes run in
	// numerical order, each after the cluster has recovered. At and For order the injections and
	// heals within an episode. The episode's clock stops while a step is waiting, which preserves
	// that order.
	Episode int `json:"episode,omitempty"`
	// Calm means that the injection follows a quiet period, so the cluster should have recovered
	// from earlier faults. See Plan.Patient.
	Calm bool `json:"calm,omitempty"`
	// Burst is the time between a burst of ops and the injection, so that the fault hits requests
	// in flight. The injection is delayed by that time. 0: no burst.
	Burst time.Duration `json:"rush_ns,omitempty"`
	// The following fields are for hand-written plans; see docs/plans.md.

	// Nodes are the affected nodes, regardless of their role. Empty: the fault selects them.
	Nodes []NodeID `json:"nodes,omitempty"`
	// To are the nodes or roles at the other end of the affected links: the other side of a network partition,
	// or the receivers of dropped or delayed messages. Empty: all other nodes.
	To []NodeID `json:"to,omitempty"`
	// After is the ID of an earlier injection: At is relative to the time when that one was
	// injected, skipped or failed. 0: At is relative to the start of the load.
	After int `json:"after,omitempty"`
	// When is a trigger to wait for after At. Until is a trigger that heals the fault before For
	// has elapsed. nil: no trigger.
	When  *When `json:"when,omitempty"`
	Until *When `json:"until,omitempty"`

	// The remaining fields need an Episode, and refer to its earlier steps by ID. In an episode, When
	// is one of ObservedStates, and Until is not allowed.

	// NodesOf is the step whose nodes the fault affects. Except are steps whose nodes it avoids.
	NodesOf int   `json:"nodes_of,omitempty"`
	Except  []int `json:"except,omitempty"`
	// HealWhen is a cluster state to wait for before healing, once the duration For has elapsed.
	// SwapWhen is a state to wait for before the second move of a reassignment, once half of that
	// duration has elapsed.
	HealWhen *When `json:"heal_when,omitempty"`
	SwapWhen *When `json:"swap_when,omitempty"`
	// ReadsFirst suspends the clients' writes from the injection until this long after the healed
	// nodes have caught up. The first write could otherwise repair or overwrite what a read would show.
	ReadsFirst time.Duration `json:"reads_first_ns,omitempty"`
	// Offline disconnects the consumers of a queue, and delays the injection until a backlog of
	// thousands has grown. They return once the healed cluster has acknowledged a few more messages.
	Offline bool `json:"offline,omitempty"`
}

// When is a condition to wait for. Its Moment is either a trigger, which is an event on one node
// such as becoming leader, or an observed cluster state such as a shrunken ISR.
type When struct {
	Node   NodeID `json:"node"`
	Moment Moment `json:"moment"`
	Behind int64  `json:"behind,omitempty"` // the lag in bytes for MomentLags; 0: LagBytes
	// Later is a delay after the trigger.
	Later time.Duration `json:"later_ns,omitempty"`
	// Of is the ID of the step that causes the observed state. If neither Of nor Node is set, the
	// state refers to all nodes.
	Of int `json:"of,omitempty"`
	// Within limits the wait for an observed state. 0: the limit follows from the target's timeouts.
	Within time.Duration `json:"within_ns,omitempty"`
	// Optional lets the episode continue if the state is not observed within that limit.
	Optional bool `json:"optional,omitempty"`
}

// Plan is the fault schedule of a run. It is stored in the manifest, and can be loaded with --plan.
type Plan struct {
	Seed    uint64   `json:"seed"`
	Strikes []Strike `json:"strikes"`
	// TimeLimit marks a generated plan with spare episodes: none starts after this time. When the run
	// ends, its manifest gets only the episodes that started, and no limit. 0: all episodes run.
	TimeLimit time.Duration `json:"time_limit_ns,omitempty"`
	// WipesWait delays a disk wipe until all previously wiped nodes of the group have caught up, so
	// that it does not accidentally destroy the last replica.
	WipesWait bool `json:"wipes_wait,omitempty"`
	// Sequential keeps faults from overlapping unless they were planned to. An injection waits for
	// the earlier ones and for their nodes to respond, and delays the rest of the plan.
	Sequential bool `json:"sequential,omitempty"`
	// Patient keeps faults from masking a stall. While a partition is unavailable and no fault
	// justifies that, injections are skipped and heals are delayed. If the cluster has not
	// recovered before an injection that has Calm set, injections are also skipped until it has.
	Patient bool `json:"patient,omitempty"`
	// Scans makes a simulation scan the replicas and reread the partitions between faults, as a run in
	// real time always does.
	Scans bool `json:"scans,omitempty"`
	// Quiet makes every other second of the load a quiet period, in which the clients send one request at a
	// time. No other request's write can then explain a sync, so the disks can prove an early acknowledgement.
	Quiet bool `json:"quiet,omitempty"`
	// Control is a period without faults before the first episode. It has quiet periods.
	Control time.Duration `json:"control_ns,omitempty"`
	// DeposedReads reserves a client that tests fresh reads. While a fault isolates or pauses some nodes, it
	// writes through the others, and asks those nodes for each write as soon as it is acknowledged.
	DeposedReads bool `json:"deposed_reads,omitempty"`
	// FinalShutdown makes the run end with a clean shutdown of real nodes, so that a crash in it is seen.
	// Otherwise they are killed.
	FinalShutdown bool `json:"final_shutdown,omitempty"`
	// Closing has the steps of the closing crash: an episode that follows the load, once the cluster has
	// recovered from Strikes and has been read.
	Closing []Strike `json:"closing,omitempty"`
	// Load lists the time windows in which clients start operations. Empty: the whole load phase.
	Load []Window `json:"load,omitempty"`
	// Hardware describes the links and disks of a simulation. It needs a Simulator. nil: the
	// environment decides.
	Hardware *Hardware `json:"hardware,omitempty"`
}

// Window is a period in which clients start ops. They are the same ops as in that period of a run
// without windows, so a failing run can be shrunk to a few windows.
type Window struct {
	At  time.Duration `json:"at_ns"` // from the start of the load
	For time.Duration `json:"for_ns"`
	// Sooner shifts ops earlier: the window gets those that were originally due from At+Sooner on.
	Sooner time.Duration `json:"sooner_ns,omitempty"`
}
