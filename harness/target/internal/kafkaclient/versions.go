// Negotiation of API versions.

package kafkaclient

import (
	"fmt"
	"net"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/assay-project/assay/harness"
)

// lastVersionWithTopicNames is the last Produce and Fetch version with topic names.
const lastVersionWithTopicNames = 12

// Versions maps each API to the newest version that a broker supports.
type Versions map[kmsg.Key]int16

// Negotiate asks a broker for its versions. It starts with ApiVersions 0, because some brokers close
// the connection after a request that is too new. If the broker rejects that, it falls back on the
// version that the rejection names (KIP-511).
func Negotiate(conn net.Conn) (Versions, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = clientID, "1"
	for {
		got, err := Exchange(conn, req)
		if err != nil {
			return nil, err
		}
		resp := got.(*kmsg.ApiVersionsResponse)
		v := parseVersions(resp)
		if resp.ErrorCode != kerr.UnsupportedVersion.Code || req.Version > 0 || !v.Has(kmsg.ApiVersions, 1) {
			return v, ResponseError(resp.ErrorCode, nil)
		}
		req.Version = min(v[kmsg.ApiVersions], req.MaxVersion())
	}
}

func parseVersions(resp *kmsg.ApiVersionsResponse) Versions {
	v := make(Versions, len(resp.ApiKeys))
	for _, k := range resp.ApiKeys {
		v[kmsg.Key(k.ApiKey)] = k.MaxVersion
	}
	return v
}

// versionError says that a broker lacks an API version.
type versionError struct{ error }

// Unwrap returns harness.ErrUnsupported.
func (versionError) Unwrap() error { return harness.ErrUnsupported }

// Has reports whether the broker supports an API in this version or a newer one.
func (v Versions) Has(key kmsg.Key, version int16) bool {
	newest, ok := v[key]
	return ok && newest >= version
}

// Intersect reduces v to the versions that another broker also supports.
func (v Versions) Intersect(other Versions) {
	for key := range v {
		v[key] = min(v[key], other[key])
		if !other.Has(key, 0) {
			delete(v, key)
		}
	}
}

// Require returns an error unless the client can use all these APIs.
func (v Versions) Require(keys ...kmsg.Key) error {
	for _, key := range keys {
		if !v.Has(key, 0) {
			return versionError{fmt.Errorf("the broker does not support %s requests", key.Name())}
		}
		if want := minVersion(key); !v.Has(key, want) {
			return versionError{fmt.Errorf("the broker supports %s only up to version %d (want %d or newer)",
				key.Name(), v[key], want)}
		}
	}
	return nil
}

// minVersion returns the oldest version of an API that the client can use.
func minVersion(key kmsg.Key) int16 {
	switch key {
	case kmsg.Produce:
		return 7
	case kmsg.Fetch:
		return 6
	case kmsg.Metadata:
		return 5
	case kmsg.ListOffsets, kmsg.CreateTopics:
		return 1
	case kmsg.ApiVersions, kmsg.DeleteTopics, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn:
		return 0
	default:
		req := key.Request()
		for !req.IsFlexible() && req.GetVersion() < req.MaxVersion() {
			req.SetVersion(req.GetVersion() + 1)
		}
		return req.GetVersion()
	}
}

// Option returns a franz-go client option that caps the version of its initial ApiVersions request
// at the broker's.
func (v Versions) Option() kgo.Opt {
	limits := kversion.Stable()
	clientMax, _ := maxVersions().LookupMaxKeyVersion(kmsg.ApiVersions.Int16())
	limits.SetMaxKeyVersion(kmsg.ApiVersions.Int16(), min(clientMax, v[kmsg.ApiVersions]))
	return kgo.MaxVersions(limits)
}

// downgrade lowers the version of a request to the broker's. With nil Versions it changes nothing.
func (v Versions) downgrade(req kmsg.Request) error {
	if v == nil {
		return nil
	}
	key := kmsg.Key(req.Key())
	version := min(req.GetVersion(), v[key])
	if lacksTopicID(req) {
		version = min(version, lastVersionWithTopicNames)
	}
	req.SetVersion(version)
	return v.Require(key)
}

// lacksTopicID reports whether req is a Produce or Fetch request for a topic without an id.
func lacksTopicID(req kmsg.Request) bool {
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		return req.Topics[0].TopicID == uuid.Nil
	case *kmsg.FetchRequest:
		return req.Topics[0].TopicID == uuid.Nil
	}
	return false
}
