package e2e

import (
	"strings"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the questions of TestAnswers. Each may depend on those before it.

// patience is the members' timeouts in ms. None ends during the test.
const patience = 900_000

// who is the sender of a request, or claims to be.
type who struct {
	group, id  string
	generation int32 // or member epoch
	instance   *string
}

func (w who) as(id string) who           { w.id = id; return w }
func (w who) in(generation int32) who    { w.generation = generation; return w }
func (w who) static(instance string) who { w.instance = &instance; return w }
func outsider(group string) who          { return who{group: group, generation: -1} }

// with returns a request after a change.
func with[R any](req *R, change func(*R)) *R {
	change(req)
	return req
}

type (
	joinRequest = kmsg.JoinGroupRequest
	beatRequest = kmsg.ConsumerGroupHeartbeatRequest
)

func (w who) join() *joinRequest {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"read"}}
	return &joinRequest{
		Group: w.group, MemberID: w.id, InstanceID: w.instance, SessionTimeoutMillis: patience, RebalanceTimeoutMillis: patience,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}
}

func (w who) sync() *kmsg.SyncGroupRequest {
	return &kmsg.SyncGroupRequest{
		Group: w.group, MemberID: w.id, Generation: w.generation, InstanceID: w.instance, ProtocolType: new("consumer"), Protocol: new("range"),
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: w.id, MemberAssignment: new(kmsg.ConsumerMemberAssignment).AppendTo(nil)}},
	}
}

func (w who) heartbeat() kmsg.Request {
	return &kmsg.HeartbeatRequest{Group: w.group, MemberID: w.id, Generation: w.generation, InstanceID: w.instance}
}

func (w who) leave() kmsg.Request {
	return &kmsg.LeaveGroupRequest{Group: w.group, MemberID: w.id, Members: []kmsg.LeaveGroupRequestMember{{MemberID: w.id, InstanceID: w.instance}}}
}

// commit commits offset 7 of a partition.
func (w who) commit(topic string, partition int32, metadata int) *kmsg.OffsetCommitRequest {
	p := kmsg.OffsetCommitRequestTopicPartition{Partition: partition, Offset: 7, LeaderEpoch: -1, Metadata: new(strings.Repeat("m", metadata))}
	return &kmsg.OffsetCommitRequest{
		Group: w.group, MemberID: w.id, Generation: w.generation, InstanceID: w.instance, RetentionTimeMillis: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, TopicID: [16]byte{1}, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}},
	}
}

// fetch asks for partition 1 of each topic; without topics, for everything.
func (w who) fetch(topics ...string) *kmsg.OffsetFetchRequest {
	req := &kmsg.OffsetFetchRequest{Group: w.group, Groups: []kmsg.OffsetFetchRequestGroup{{Group: w.group, MemberEpoch: w.generation}}}
	if w.id != "" {
		req.Groups[0].MemberID = &w.id
	}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: []int32{1}})
		req.Groups[0].Topics = append(req.Groups[0].Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, TopicID: [16]byte{1}, Partitions: []int32{1}})
	}
	return req
}

// forget deletes the offset of partition 1 of each topic.
func (w who) forget(topics ...string) kmsg.Request {
	req := &kmsg.OffsetDeleteRequest{Group: w.group}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 1}}})
	}
	return req
}

// beat is a heartbeat of KIP-848. In epoch 0 it joins.
func (w who) beat() *beatRequest {
	req := &beatRequest{Group: w.group, MemberID: w.id, MemberEpoch: w.generation, InstanceID: w.instance, RebalanceTimeoutMillis: -1}
	if w.generation == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = patience, []string{"read"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	return req
}

// asMember asks what a member of a classic group does after its join.
func (a *asker) asMember(question string, w who) {
	a.note(question, w.heartbeat(), 4)
	a.note(question, w.commit("read", 1, 0), 8, 9)
	a.note(question, w.sync(), 5)
}

// asOperator describes a group in both ways, and deletes offsets and the group.
func (a *asker) asOperator(question, group string) {
	a.note(question, &kmsg.DescribeGroupsRequest{Groups: []string{group}}, 0, 6)
	a.note(question, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}, 1)
	a.note(question, outsider(group).forget("read", "unread", "missing"), 0)
	a.note(question, &kmsg.DeleteGroupsRequest{Groups: []string{group}}, 2)
}

// asStranger asks everything as a member that the group does not have.
func (a *asker) asStranger(question, group string) {
	w := who{group: group, id: "stranger", generation: 1}
	a.note(question, w.join(), 2, 9)
	a.asMember(question, w)
	a.note(question, w.fetch("read"), 1, 7, 9)
	a.note(question, w.leave(), 0, 5)
	a.note(question, w.beat(), 1)
	a.note(question, w.in(-1).beat(), 1)
}

// elsewhere asks before the topic of the offsets exists: the node coordinates no group.
func (a *asker) elsewhere() {
	w := who{group: "far"}
	a.asStranger("not the coordinator", w.group)
	a.asOperator("not the coordinator", w.group)
	a.note("not the coordinator", &kmsg.ListGroupsRequest{}, 5)
	a.note("not the coordinator, short session", with(w.join(), func(r *joinRequest) { r.SessionTimeoutMillis = 1 }), 9)
	a.note("not the coordinator, unknown topic", w.commit("missing", 0, 0), 9)
	a.note("not the coordinator, long metadata", w.commit("read", 0, 4097), 9)
	a.note("not the coordinator, no member id", w.beat(), 1)
	a.note("not the coordinator, bad regex", with(w.as("m").beat(), func(r *beatRequest) { r.SubscribedTopicRegex = new("(") }), 1)
}

func (a *asker) unknownGroups() {
	a.note("empty group id", &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{""}}, 0, 6)
	a.asStranger("unknown group", "unknown")
	a.asOperator("unknown group", "unknown")
	a.asStranger("empty group id", "")
	a.asOperator("empty group id", "")
}

func (a *asker) joins() {
	w := who{group: "joins"}
	a.note("short session", with(w.join(), func(r *joinRequest) { r.SessionTimeoutMillis = 1 }), 2, 9)
	a.note("long session", with(w.join(), func(r *joinRequest) { r.SessionTimeoutMillis = 1_800_001 }), 9)
	a.note("short session, empty group id", with(who{}.join(), func(r *joinRequest) { r.SessionTimeoutMillis = 1 }), 9)
	a.note("short session, unknown member", with(w.as("m").join(), func(r *joinRequest) { r.SessionTimeoutMillis = 1 }), 9)
	a.note("no protocols", with(w.join(), func(r *joinRequest) { r.Protocols = nil }), 9)
	a.note("no protocol type", with(w.join(), func(r *joinRequest) { r.ProtocolType = "" }), 9)
	a.note("no protocols, unknown member", with(who{group: "unknown", id: "m"}.join(), func(r *joinRequest) { r.Protocols = nil }), 9)
	w.id = a.note("no member id", w.join(), 4).(*kmsg.JoinGroupResponse).MemberID
	a.asMember("member before its second join", w)
	a.note("member before its second join", w.leave(), 5)
	w = a.enter("Connect's worker", with(who{group: "connect"}.join(), func(r *joinRequest) { r.ProtocolType = "connect" }), 2)
	a.note("Connect's worker", w.sync(), 0)
	a.asOperator("group of Connect", w.group)
}

// enter returns the member that a join makes.
func (a *asker) enter(question string, req *joinRequest, version int16) who {
	resp := a.note(question, req, version).(*kmsg.JoinGroupResponse)
	return who{req.Group, resp.MemberID, resp.Generation, req.InstanceID}
}

func (a *asker) classicGroup() {
	w := a.enter("first member", who{group: "classic"}.join(), 3)
	a.note("before the assignment", &kmsg.DescribeGroupsRequest{Groups: []string{w.group}}, 6)
	a.note("before the assignment", w.forget("read", "unread"), 0)
	a.note("other protocol", with(w.sync(), func(r *kmsg.SyncGroupRequest) { r.Protocol = new("sticky") }), 5)
	a.note("other protocol, old generation", with(w.in(0).sync(), func(r *kmsg.SyncGroupRequest) { r.Protocol = new("sticky") }), 5)
	a.note("no protocol", with(w.sync(), func(r *kmsg.SyncGroupRequest) { r.Protocol = nil }), 5)
	a.asMember("before the assignment", w)
	a.asMember("stable", w)
	a.note("stable", w.fetch("read"), 9)
	a.asMember("old generation", w.in(0))
	a.asMember("future generation", w.in(9))
	a.asMember("no generation", w.in(-1))
	a.asMember("no member id", outsider(w.group))
	a.asMember("unknown member, old generation", w.as("stranger").in(0))
	a.asMember("unknown instance", w.static("unknown"))
	a.note("old generation, long metadata", w.in(0).commit("read", 1, 4097), 9)
	a.note("old generation, unknown topic", w.in(0).commit("missing", 1, 0), 9)
	a.asStranger("stranger to a classic group", w.group)
	a.note("other protocol type", with(w.as("").join(), func(r *joinRequest) { r.ProtocolType = "connect" }), 9)
	a.note("other protocol", with(w.as("").join(), func(r *joinRequest) { r.Protocols[0].Name = "sticky" }), 9)
	a.note("other protocol, unknown member", with(w.as("m").join(), func(r *joinRequest) { r.Protocols[0].Name = "sticky" }), 9)
	a.note("joins a classic group", w.as("m").in(0).beat(), 1)
	a.asOperator("stable classic group", w.group)

	a.post(3, w.as("").join()) // its answer waits for the first member
	require.True(a.t, until(soon, func() bool { return a.ask(4, w.heartbeat()).(*kmsg.HeartbeatResponse).ErrorCode != 0 }))
	a.asMember("during a rebalance", w)
	a.asMember("during a rebalance, old generation", w.in(0))
	a.asOperator("during a rebalance", w.group)
}

func (a *asker) staticMembers() {
	old := a.enter("static member", who{group: "static"}.static("i").join(), 5)
	a.note("static member", old.sync(), 3)
	a.enter("static leader restarts", old.as("").join(), 5)
	w := a.enter("static leader restarts", old.as("").join(), 9)
	a.asMember("static member", w)
	a.note("fenced instance", old.join(), 9)
	a.asMember("fenced instance", old)
	a.asMember("fenced instance, old generation", old.in(0))
	a.note("fenced instance", old.leave(), 5)
	a.note("unknown instance", w.static("unknown").join(), 9)
	a.note("unknown instance", w.as("").static("unknown").leave(), 5)
	a.note("by instance alone", w.as("").leave(), 5)
	a.asMember("member that has left", w)
	a.note("empty classic group", w.leave(), 0, 5)
	a.asOperator("empty classic group", w.group)
	a.note("deleted group", w.fetch(), 7)
}

func (a *asker) offsets() {
	w := outsider("simple")
	a.note("without members", w.commit("read", 1, 4096), 2, 9)
	a.note("long metadata", w.commit("read", 0, 4097), 2, 9)
	a.note("unknown topic", w.commit("missing", 0, 0), 2, 9, 10)
	a.note("unknown partition", w.commit("read", 2, 0), 9)
	a.note("negative partition", w.commit("read", -1, 0), 9)
	a.note("unknown topic, long metadata", w.commit("missing", 0, 4097), 9)
	a.note("by id", with(w.commit("", 0, 0), func(r *kmsg.OffsetCommitRequest) { r.Topics[0].TopicID = a.topic }), 10)
	a.note("without members, with a generation", w.in(3).commit("read", 1, 0), 8, 9)
	a.note("without members, with a member id", w.as("m").commit("read", 1, 0), 9)
	a.note("some topics", w.fetch("read", "unread", "missing"), 1, 7, 9)
	a.note("unknown topic id", w.fetch("missing"), 10)
	a.note("all topics", w.fetch(), 2, 8)
	a.note("empty group id, no generation", outsider("").commit("read", 1, 0), 2, 9)
	a.note("empty group id, all topics", outsider("").fetch(), 9)
	a.asOperator("empty group id, with offsets", "")
	a.asStranger("stranger to a group of offsets", w.group)
	a.asOperator("group of offsets", w.group)
}

func (a *asker) badBeats() {
	w := who{group: "beats", id: "m"}
	a.note("no member id", w.as("").beat(), 1)
	a.note("blank member id", w.as(" ").beat(), 1)
	a.note("blank group id", who{group: " ", id: "m"}.beat(), 1)
	a.note("empty instance id", w.static("").beat(), 1)
	a.note("empty rack", with(w.beat(), func(r *beatRequest) { r.RackID = new("") }), 1)
	a.note("no rebalance timeout", with(w.beat(), func(r *beatRequest) { r.RebalanceTimeoutMillis = -1 }), 1)
	a.note("no list of partitions", with(w.beat(), func(r *beatRequest) { r.Topics = nil }), 1)
	a.note("no subscription", with(w.beat(), func(r *beatRequest) { r.SubscribedTopicNames = nil }), 0, 1)
	a.note("epoch -3", w.in(-3).beat(), 1)
	a.note("epoch -2 without an instance", w.in(-2).beat(), 1)
	a.note("unknown assignor", with(w.beat(), func(r *beatRequest) { r.ServerAssignor = new("best") }), 1)
	a.note("unknown assignor, no member id", with(w.as("").beat(), func(r *beatRequest) { r.ServerAssignor = new("best") }), 1)
	a.note("bad regex", with(w.beat(), func(r *beatRequest) { r.SubscribedTopicRegex = new("(") }), 1)
	a.note("bad regex, unknown assignor", with(w.beat(), func(r *beatRequest) { r.SubscribedTopicRegex, r.ServerAssignor = new("("), new("best") }), 1)
}

// settle has the only member of a group beat until it is stable, and returns it in its epoch.
func (a *asker) settle(w who) who {
	require.True(a.t, until(soon, func() bool {
		w.generation = a.ask(1, w.beat()).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
		g := a.ask(1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{w.group}}).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
		return g.State == "Stable" && len(g.Members[0].Assignment.TopicPartitions) > 0
	}), "group %s does not become stable", w.group)
	return w
}

func (a *asker) consumerGroup() {
	w := a.settle(who{group: "consumers", id: "m"})
	a.note("member", w.commit("read", 1, 0), 8, 9)
	a.note("member", w.fetch("read"), 9)
	a.note("member", w.heartbeat(), 4)
	for _, epoch := range []struct {
		name string
		who
	}{{"future epoch", w.in(99)}, {"epoch 0", w.in(0)}, {"no epoch", w.in(-1)}, {"operator", outsider(w.group)}} {
		a.note(epoch.name, epoch.commit("read", 1, 0), 9)
		a.note(epoch.name, epoch.fetch("read"), 9)
	}
	a.note("future epoch", w.in(99).beat(), 1)
	a.note("future epoch, bad regex", with(w.in(99).beat(), func(r *beatRequest) { r.SubscribedTopicRegex = new("(") }), 1)
	a.asStranger("stranger to a consumer group", w.group)
	a.note("joins a consumer group", w.as("").join(), 9)
	a.asOperator("stable consumer group", w.group)

	more := with(w.beat(), func(r *beatRequest) { r.SubscribedTopicNames = []string{"read", "unread"} })
	next := a.settle(w.in(a.ask(1, more).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch))
	a.note("old epoch, partition that it had then", w.commit("read", 1, 0), 9)
	a.note("old epoch, partition that it got later", w.commit("unread", 1, 0), 9)
	a.note("old epoch", w.fetch("read"), 9)
	a.note("old epoch", w.beat(), 1)
	a.note("leaves", next.in(-1).beat(), 1)
	a.note("member that has left", next.beat(), 1)
	a.note("member that has left", next.commit("read", 1, 0), 9)
	a.note("empty consumer group", outsider(w.group).commit("unread", 1, 0), 9)
	a.asOperator("empty consumer group", w.group)
}

func (a *asker) staticConsumers() {
	old := a.settle(who{group: "instances", id: "old"}.static("i"))
	a.note("instance in use", old.as("new").in(0).beat(), 1)
	a.note("instance of another member", old.as("new").beat(), 1)
	a.note("unknown instance", old.static("unknown").beat(), 1)
	a.note("static member goes away", old.in(-2).beat(), 1)
	a.asOperator("static member that is away", old.group)
	w := a.settle(old.as("new").in(0))
	a.note("fenced instance", old.beat(), 1)
	a.note("fenced instance of a consumer group", old.commit("read", 1, 0), 9)
	a.note("static member", w.commit("read", 1, 0), 9)
	a.note("instance of a consumer group", w.as("").leave(), 5)
	a.note("unknown member, empty consumer group", w.join(), 9)
	w = a.enter("joins an empty consumer group", who{group: w.group}.join(), 3)
	a.note("offsets after a change of protocol", outsider(w.group).fetch(), 9)
	a.note("last member", w.leave(), 1)
	a.note("joins an empty classic group", w.as("").in(0).beat(), 0)
}

func (a *asker) lists() {
	a.note("by state", &kmsg.ListGroupsRequest{StatesFilter: []string{"preparingrebalance"}}, 4, 5)
	a.note("by type", &kmsg.ListGroupsRequest{TypesFilter: []string{"Classic"}, StatesFilter: []string{"Stable"}}, 5)
	a.note("unknown state", &kmsg.ListGroupsRequest{StatesFilter: []string{"Happy"}}, 5)
	a.note("unknown type", &kmsg.ListGroupsRequest{TypesFilter: []string{"other"}}, 5)
}
