package coordinator

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A key begins with its kind. Kinds 1 and 2 are Kafka's, so its tools read them. They skip the
// others. Integers are big endian, and a string has its length in 16 bits before it.
//
//	key                                value
//	1    | group | topic | partition   Kafka's OffsetCommitValue, version 4
//	2    | group                       Kafka's GroupMetadataValue, version 4
//	1000                               none: begins or confirms a coordinator's term
//	1001 | group                       consumersState as JSON
//	1002 | group | member              consumerState as JSON
//	1003 | producer id i64             see producer.record
const (
	kindOffset    = 1
	kindClassic   = 2
	kindTerm      = 1000
	kindConsumers = 1001
	kindConsumer  = 1002
	kindProducer  = 1003

	valueVersion = 4
)

func key(kind int16, parts ...string) []byte {
	b := kbin.AppendInt16(nil, kind)
	for _, p := range parts {
		b = kbin.AppendString(b, p)
	}
	return b
}

func termKey() []byte                         { return key(kindTerm) }
func classicKey(group string) []byte          { return key(kindClassic, group) }
func consumersKey(group string) []byte        { return key(kindConsumers, group) }
func consumerKey(group, member string) []byte { return key(kindConsumer, group, member) }

func offsetKey(group string, p position) []byte {
	return kbin.AppendInt32(key(kindOffset, group, p.topic), p.partition)
}

func (o offset) value() []byte {
	v := kmsg.OffsetCommitValue{
		Version: valueVersion, Offset: o.offset, LeaderEpoch: o.leaderEpoch, Metadata: o.metadata, CommitTimestamp: o.at.UnixMilli(), TopicID: o.topic,
	}
	return v.AppendTo(nil)
}

func asJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // states hold only numbers, strings and lists of them
	}
	return b
}

// apply takes a stored record into a shard that is being loaded. It does not depend on the order of
// records with different keys, because compaction leaves only the last of each.
func (s *shard) apply(r Record) error {
	k := kbin.Reader{Src: r.Key}
	kind := k.Int16()
	if kind == kindProducer {
		id := k.Int64()
		if err := errors.Join(s.loadProducer(id, r.Value), k.Complete()); err != nil {
			return fmt.Errorf("bad record of producer %d: %w", id, err)
		}
		return nil
	}
	g := s.group(k.String())
	var err error
	switch kind {
	case kindOffset:
		err = g.loadOffset(position{k.String(), k.Int32()}, r.Value)
	case kindClassic:
		err = g.loadClassic(r.Value)
	case kindConsumers:
		err = g.loadConsumers(r.Value)
	case kindConsumer:
		err = g.loadConsumer(k.String(), r.Value)
	default:
		err = errors.New("a later version may have written it")
	}
	if err = errors.Join(err, k.Complete()); err != nil {
		return fmt.Errorf("bad record of kind %d of group %q: %w", kind, g.name, err)
	}
	return nil
}

func (g *group) loadOffset(p position, value []byte) error {
	if value == nil {
		delete(g.offsets, p)
		return nil
	}
	var v kmsg.OffsetCommitValue
	err := v.ReadFrom(value)
	g.offsets[p] = offset{v.Offset, v.LeaderEpoch, v.Metadata, v.TopicID, time.UnixMilli(v.CommitTimestamp)}
	return err
}

// A group that changes its protocol deletes the old protocol's record before it writes the new one.

func (g *group) loadClassic(value []byte) error {
	if value == nil {
		if g.classic != nil {
			g.classic.stored = nil
		}
		return nil
	}
	g.classic, g.consumers = newClassic(g, 0), nil
	g.classic.stored = new(kmsg.GroupMetadataValue)
	return g.classic.stored.ReadFrom(bytes.Clone(value))
}

func (g *group) loadConsumers(value []byte) error {
	if value == nil {
		if g.consumers != nil {
			g.classic, g.consumers = newClassic(g, 0), nil
		}
		return nil
	}
	g.becomeConsumers()
	return json.Unmarshal(value, &g.consumers.consumersState)
}

func (g *group) loadConsumer(id string, value []byte) error {
	if value == nil {
		if g.consumers != nil {
			delete(g.consumers.members, id)
		}
		return nil
	}
	g.becomeConsumers()
	m := &consumer{id: id}
	g.consumers.members[id] = m
	return json.Unmarshal(value, &m.consumerState)
}
