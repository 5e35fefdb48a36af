package kafkaclient

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file implements the consumer group requests: coordinator lookup, offset commits and fetches,
// and KIP-848 heartbeats. None of them is retried.

// OffsetsTopic is where brokers keep the offsets and members of groups.
const OffsetsTopic = "__consumer_offsets"

// Versions of the consumer group requests.
const (
	findCoordinatorVersion    = 3
	joinVersion               = 9
	syncVersion               = 5
	heartbeatVersion          = 4
	leaveVersion              = 5
	commitVersion             = 9
	offsetFetchVersion        = 9
	batchedOffsetFetchVersion = 8 // the first OffsetFetch version with a list of groups
	consumerHeartbeatVersion  = 1
)

// GroupFunctions returns the operation types (histories.Op.F) of the consumer group workload that a
// Client supports.
func GroupFunctions() []string {
	return []string{histories.Join, histories.Heartbeat, histories.Leave, histories.Commit, histories.Committed}
}

// coordinator identifies a group coordinator or a transaction coordinator.
type coordinator struct {
	node harness.NodeID
	addr string // empty if unknown
}

// consumerGroup returns the topic that the run's consumer group consumes, and the group id. Unless
// Group is set, the group id is the topic's broker-side name.
func (t *Topics) consumerGroup() (topic harness.Topic, name string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Group != "" && len(t.incarnations) > 0 {
		return t.incarnations[0].Topic, t.Group, true
	}
	inc := cmp.Or(t.latestIncarnation(histories.ConsumerGroup), t.latestIncarnation(TxnWorkload))
	if inc == nil {
		return topic, "", false
	}
	return inc.Topic, t.Name(inc.Topic), true
}

// WithInternal returns the broker-side names of the run's topics, followed by __consumer_offsets
// and __transaction_state if the run uses them.
func (t *Topics) WithInternal() []string {
	names := t.Names()
	if _, _, ok := t.consumerGroup(); ok {
		names = append(names, OffsetsTopic)
	}
	if len(t.transactionalIDs()) > 0 {
		names = append(names, TransactionsTopic)
	}
	return names
}

// Coordinator asks a broker for the coordinator of the run's consumer group. The result is empty if
// no coordinator is available or the run has no group.
func (t *Topics) Coordinator(ctx context.Context, broker kmsg.Requestor) (harness.NodeID, error) {
	_, name, ok := t.consumerGroup()
	if !ok {
		return "", nil
	}
	return lookUpCoordinator(ctx, broker, findCoordinatorRequest(name))
}

func lookUpCoordinator(ctx context.Context, broker kmsg.Requestor, req *kmsg.FindCoordinatorRequest) (harness.NodeID, error) {
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return "", err
	}
	found, _ := parseCoordinator(resp) // an error code means that there is no coordinator
	return found.node, nil
}

// findCoordinatorRequest sets both key fields, so that the request is valid in every version.
func findCoordinatorRequest(group string) *kmsg.FindCoordinatorRequest {
	return &kmsg.FindCoordinatorRequest{Version: findCoordinatorVersion, CoordinatorKey: group, CoordinatorKeys: []string{group}}
}

func parseCoordinator(resp *kmsg.FindCoordinatorResponse) (coordinator, error) {
	c := kmsg.FindCoordinatorResponseCoordinator{
		NodeID:       resp.NodeID,
		Host:         resp.Host,
		Port:         resp.Port,
		ErrorCode:    resp.ErrorCode,
		ErrorMessage: resp.ErrorMessage,
	}
	if len(resp.Coordinators) > 0 {
		c = resp.Coordinators[0]
	}
	if err := ResponseError(c.ErrorCode, c.ErrorMessage); err != nil {
		return coordinator{}, err
	}
	return coordinator{NodeName(c.NodeID), net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port)))}, nil
}

// groupCall holds the state of one op that is sent to the group coordinator.
type groupCall struct {
	*Client
	op        *histories.Op
	member    *histories.Member // op.Member, or an empty member; never nil
	topic     harness.Topic
	topicName string // the broker-side name
	group     string
}

func (c *Client) newGroupCall(op *histories.Op) (*groupCall, error) {
	g := &groupCall{Client: c, op: op, member: cmp.Or(op.Member, &histories.Member{})}
	var ok bool
	if g.topic, g.group, ok = c.cfg.Topics.consumerGroup(); !ok || op.Member == nil && op.F != histories.Committed {
		return nil, notApplied("a %s needs the topic %s, and a member", op.F, histories.ConsumerGroup)
	}
	g.topicName = c.cfg.Topics.Name(g.topic)
	return g, nil
}

// invokeGroupOp performs an op whose function is one of GroupFunctions.
func (c *Client) invokeGroupOp(ctx context.Context, op histories.Op) (histories.Op, error) {
	g, err := c.newGroupCall(&op)
	if err != nil {
		return op, err
	}
	if err := g.ensureCoordinator(ctx); err != nil {
		return op, err
	}
	switch {
	case op.F == histories.Commit:
		err = g.commit(ctx)
	case op.F == histories.Committed:
		err = g.fetchCommittedOffset(ctx)
	case g.member.Protocol == histories.ProtocolConsumer:
		err = g.consumerHeartbeat(ctx)
	case op.F == histories.Join:
		err = g.join(ctx)
	case op.F == histories.Heartbeat:
		err = g.heartbeat(ctx)
	default:
		err = g.leave(ctx)
	}
	return op, g.classify(err)
}

// ensureCoordinator looks up the group coordinator unless it is cached. Its errors wrap
// ErrNotApplied.
func (g *groupCall) ensureCoordinator(ctx context.Context) error {
	if err := g.findCoordinator(ctx, &g.coordinator, findCoordinatorRequest(g.group), g.op.Process); err != nil {
		return notApplied("finding the coordinator: %w", err)
	}
	g.op.Node = string(g.coordinator.node)
	return nil
}

// findCoordinator fills in cached if it is empty. Lookups rotate among the seed brokers.
func (c *Client) findCoordinator(ctx context.Context, cached *coordinator, req *kmsg.FindCoordinatorRequest, process int) error {
	if cached.addr != "" {
		return nil
	}
	c.roundRobin++
	got, err := c.roundTrip(ctx, c.cfg.Seeds[(process+c.roundRobin)%len(c.cfg.Seeds)], req, 0)
	if err == nil {
		*cached, err = parseCoordinator(got.(*kmsg.FindCoordinatorResponse))
	}
	return err
}

// request sends a request to the coordinator, which may delay its response by up to wait.
func (g *groupCall) request(ctx context.Context, req kmsg.Request, wait time.Duration) (kmsg.Response, error) {
	return g.connectAndRoundTrip(ctx, g.coordinator.addr, req, wait)
}

// connectAndRoundTrip is like roundTrip, for requests with side effects. If it cannot connect, the
// error wraps errNotWritten, so the caller knows that the request had no effect.
func (c *Client) connectAndRoundTrip(ctx context.Context, addr string, req kmsg.Request, wait time.Duration) (kmsg.Response, error) {
	if !c.requestConns[addr].isOpen() {
		p, err := c.openConn(ctx, addr)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errNotWritten, err)
		}
		c.requestConns[addr] = p
	}
	return c.roundTrip(ctx, addr, req, wait)
}

// classify wraps an error in harness.ErrNotApplied if the request definitely had no effect. It
// records in member.Told whether the coordinator fenced the member or asked it to rejoin.
//
// NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE and REQUEST_TIMED_OUT are indeterminate. Kafka also
// returns them for records that it appended but could not replicate in time
// (CoordinatorOperationExceptionHelper in its source).
func (g *groupCall) classify(err error) error {
	hasCode := func(codes ...error) bool { return isAny(err, codes...) }
	switch {
	case err == nil:
		return nil
	case hasCode(kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.FencedMemberEpoch, kerr.GroupIDNotFound):
		g.member.Told, g.member.ID = histories.ToldFenced, ""
	case hasCode(kerr.IllegalGeneration):
		g.member.Told = histories.ToldFenced
	case hasCode(kerr.RebalanceInProgress):
		g.member.Told = histories.ToldRejoin
	case hasCode(kerr.StaleMemberEpoch, kerr.UnreleasedInstanceID, kerr.CoordinatorLoadInProgress, kerr.UnstableOffsetCommit, kerr.UnknownTopicOrPartition,
		kerr.InvalidSessionTimeout, kerr.InconsistentGroupProtocol, kerr.GroupAuthorizationFailed, kerr.UnsupportedVersion):
	default:
		g.coordinator = coordinator{}
		if !hasCode(errNotWritten) {
			return err
		}
	}
	return notApplied("%w", err)
}

// instanceID returns the member's group.instance.id, or nil for a dynamic member.
func (g *groupCall) instanceID() *string {
	if g.member.Instance == "" {
		return nil
	}
	return &g.member.Instance
}

// writeTimeout is how long a coordinator may take to write to its log.
func (g *groupCall) writeTimeout() time.Duration { return g.cfg.Timeout / 2 }

func (g *groupCall) commit(ctx context.Context) error {
	p := kmsg.OffsetCommitRequestTopicPartition{
		Partition:   g.op.Part - g.topic.First,
		Offset:      g.op.Offset,
		LeaderEpoch: -1,
		Metadata:    new(string),
	}
	wait := g.writeTimeout()
	if g.cfg.Dialect.SlowCommits {
		wait = g.cfg.Timeout
	}
	got, err := g.request(ctx, &kmsg.OffsetCommitRequest{
		Version: commitVersion, Group: g.group, Generation: int32(g.member.Generation),
		MemberID: g.member.ID, InstanceID: g.instanceID(),
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: g.topicName, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}},
	}, wait)
	if err != nil {
		return err
	}
	t := got.(*kmsg.OffsetCommitResponse).Topics
	if len(t) != 1 || len(t[0].Partitions) != 1 || t[0].Partitions[0].Partition != p.Partition {
		return errResponseMismatch
	}
	return ResponseError(t[0].Partitions[0].ErrorCode, nil)
}

// fetchCommittedOffset sends OffsetFetch. Like Kafka's consumer, it requires a stable offset.
func (g *groupCall) fetchCommittedOffset(ctx context.Context) error {
	index := []int32{g.op.Part - g.topic.First}
	group := kmsg.OffsetFetchRequestGroup{
		Group:       g.group,
		MemberEpoch: -1,
		Topics:      []kmsg.OffsetFetchRequestGroupTopic{{Topic: g.topicName, Partitions: index}},
	}
	if g.member.Protocol == histories.ProtocolConsumer {
		group.MemberID, group.MemberEpoch = &g.member.ID, int32(g.member.Generation)
	}
	got, err := g.request(ctx, &kmsg.OffsetFetchRequest{
		Version: offsetFetchVersion, RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{group},
		Group: g.group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: g.topicName, Partitions: index}}, // before batchedOffsetFetchVersion
	}, 0)
	if err != nil {
		return err
	}
	groups := fetchedGroups(got.(*kmsg.OffsetFetchResponse))
	if len(groups) != 1 {
		return fmt.Errorf("the response has %d groups (want one)", len(groups))
	}
	if err := ResponseError(groups[0].ErrorCode, nil); err != nil {
		return err
	}
	t := groups[0].Topics
	if len(t) != 1 || len(t[0].Partitions) != 1 || t[0].Partitions[0].Partition != index[0] {
		return errResponseMismatch
	}
	g.op.Offset = t[0].Partitions[0].Offset
	return ResponseError(t[0].Partitions[0].ErrorCode, nil)
}

// fetchedGroups returns the groups of an OffsetFetch response. It converts the single-group format
// of older versions.
func fetchedGroups(resp *kmsg.OffsetFetchResponse) []kmsg.OffsetFetchResponseGroup {
	if resp.Version >= batchedOffsetFetchVersion {
		return resp.Groups
	}
	group := kmsg.OffsetFetchResponseGroup{ErrorCode: resp.ErrorCode}
	for _, t := range resp.Topics {
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(p))
		}
		group.Topics = append(group.Topics, topic)
	}
	return []kmsg.OffsetFetchResponseGroup{group}
}

// ownedPartitions returns the member's partitions as indexes within the topic.
func (g *groupCall) ownedPartitions() []int32 {
	all := make([]int32, len(g.member.Parts))
	for i, part := range g.member.Parts {
		all[i] = part - g.topic.First
	}
	return all
}

// setAssignment assigns partitions to the member. It converts their indexes within the topic to the
// history's partition numbers, which are unique across topics.
func (g *groupCall) setAssignment(indexes []int32) error {
	var parts []int32
	for _, i := range slices.Sorted(slices.Values(indexes)) {
		if int(i) >= g.topic.Partitions && i < g.cfg.Topics.requestedPartitions.Load() {
			continue // workloads do not use partitions that Grow added
		}
		if i < 0 || int(i) >= g.topic.Partitions {
			return fmt.Errorf("%w: it assigns partition %d of %d", harness.ErrContradiction, i, g.topic.Partitions)
		}
		parts = append(parts, g.topic.First+i)
	}
	g.member.Parts = parts
	return nil
}

// consumerHeartbeat sends a ConsumerGroupHeartbeat (KIP-848) to join, stay in or leave the group.
// Every request sets all fields, so every response includes the assignment and a lost response is
// harmless.
func (g *groupCall) consumerHeartbeat(ctx context.Context) error {
	m := g.member
	if m.ID == "" {
		m.ID = m.Name + "-" + strconv.FormatInt(time.Now().UnixMilli(), 36)
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Version: consumerHeartbeatVersion, Group: g.group, MemberID: m.ID,
		MemberEpoch: int32(m.Generation), InstanceID: g.instanceID(),
		RebalanceTimeoutMillis: int32(m.Session), SubscribedTopicNames: []string{g.topicName},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	switch {
	case g.op.F == histories.Join:
		req.MemberEpoch = 0
	case g.op.F == histories.Leave && m.Instance != "":
		req.MemberEpoch = -2
	case g.op.F == histories.Leave:
		req.MemberEpoch = -1
	case len(m.Parts) > 0:
		req.Topics = g.cfg.Topics.assignments.ownedTopics(m.Name, g.ownedPartitions())
	}
	got, err := g.request(ctx, req, g.writeTimeout())
	if err != nil {
		return err
	}
	resp := got.(*kmsg.ConsumerGroupHeartbeatResponse)
	if err := ResponseError(resp.ErrorCode, resp.ErrorMessage); err != nil || g.op.F == histories.Leave {
		return err
	}
	m.Generation = int64(resp.MemberEpoch)
	if resp.Assignment == nil {
		return nil
	}
	g.cfg.Topics.assignments.record(m.Name, resp.Assignment)
	var indexes []int32
	for _, t := range resp.Assignment.Topics {
		indexes = append(indexes, t.Partitions...)
	}
	return g.setAssignment(indexes)
}
