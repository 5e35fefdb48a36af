package kafka

import (
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/coordinator"
	"github.com/assay-project/assay/broker/replication"
)

// Coordinator keeps consumer groups. See coordinator.Coordinator for its methods.
type Coordinator interface {
	Find(ctx context.Context, group string) (node int32, err error)
	Serve(ctx context.Context, from coordinator.Client, req kmsg.Request) kmsg.Response
}

// groupAPIs lists the APIs that a Coordinator serves, with the versions of Kafka 4.
func groupAPIs() []api {
	i8, i32, i64, id, data := bytesN(1), bytesN(4), bytesN(8), bytesN(16), field{kind: blob}
	of := func(key kmsg.Key, least, most, flexible int16, fields ...field) api {
		return api{key: key, min: least, max: most, group: true, schema: schema{fields: fields, flexible: flexible}}
	}
	return []api{
		of(kmsg.OffsetCommit, 2, 10, 8, str(), i32, str(), str().from(7), i64.upTo(4),
			list(str().upTo(9), id.from(10), list(i32, i64, i32.from(6), str()))),
		of(kmsg.OffsetFetch, 1, 10, 6, str().upTo(7), list(str(), plainList(i32)).upTo(7),
			list(str(), str().from(9), i32.from(9), list(str().upTo(9), id.from(10), plainList(i32))).from(8), i8.from(7)),
		of(kmsg.JoinGroup, 0, 9, 6, str(), i32, i32.from(1), str(), str().from(5), str(), list(str(), data), str().from(8)),
		of(kmsg.Heartbeat, 0, 4, 4, str(), i32, str(), str().from(3)),
		of(kmsg.LeaveGroup, 0, 5, 4, str(), str().upTo(2), list(str(), str(), str().from(5)).from(3)),
		of(kmsg.SyncGroup, 0, 5, 4, str(), i32, str(), str().from(3), str().from(5), str().from(5), list(str(), data)),
		of(kmsg.DescribeGroups, 0, 6, 5, plainList(str()), i8.from(3)),
		of(kmsg.ListGroups, 0, 5, 3, plainList(str()).from(4), plainList(str()).from(5)),
		of(kmsg.TxnOffsetCommit, 0, 6, 3, str(), str(), i64, bytesN(2), i32.from(3), str().from(3), str().from(3),
			list(str().upTo(5), id.from(6), list(i32, i64, i32.from(2), str()))),
		of(kmsg.DeleteGroups, 0, 2, 2, plainList(str())),
		of(kmsg.OffsetDelete, 0, 0, 1, str(), list(str(), list(i32))),
		of(kmsg.ConsumerGroupHeartbeat, 0, 1, 0, str(), str(), i32, str(), str(), i32, plainList(str()), str().from(1), str(), list(id, plainList(i32))),
		of(kmsg.ConsumerGroupDescribe, 0, 1, 0, plainList(str()), i8),
	}
}

// sender returns who sent a request. rest is what follows its header, and begins with the client's
// id. The host has a slash before it, as Java prints it.
func (c *conn) sender(rest []byte) coordinator.Client {
	host, _, _ := net.SplitHostPort(c.nc.RemoteAddr().String()) // it is only shown to operators
	from := coordinator.Client{Host: "/" + host}
	if id := (&kbin.Reader{Src: rest}).NullableString(); id != nil {
		from.ID = *id
	}
	return from
}

// notInternal rejects requests that would corrupt a coordinator's records, or change their partitions.
func notInternal(topic string) error {
	if replication.Internal(topic) {
		return refuse(kerr.InvalidTopicException, "topic %s is internal", topic)
	}
	return nil
}
