package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// api is one API: its versions and what a request looks like. Produce has no handler: see start in
// produce.go.
type api struct {
	key      kmsg.Key
	min, max int16
	placer   bool // only a Placer can do it
	group    bool // the Coordinator serves it
	schema   schema
	// handle carries out a request. ctx ends with the connection; then the result is not used.
	handle func(ctx context.Context, s *Server, req kmsg.Request) kmsg.Response
	// refuse answers UNSUPPORTED_VERSION to versions below min; nil if there are none. Kafka closes
	// the connection instead, so such clients reconnect for ever, and nobody learns why.
	refuse func(req kmsg.Request) kmsg.Response
}

func (a *api) serves(version int16) bool { return version >= a.min && version <= a.max }

// tells reports whether a client of an unsupported version can get an answer.
func (a *api) tells(version int16) bool { return a.refuse != nil && version >= 0 && version < a.min }

func (a *api) unsupported(version int16) *violation {
	return &violation{reason: "unsupported version of " + a.key.Name(), detail: fmt.Sprintf("version %d (want %d to %d)", version, a.min, a.max)}
}

// apis lists the served APIs by key. The arguments add the APIs of a Placer, of a Coordinator, and
// of Transactions. It is a function because the package has no state.
//
// The minima support old clients. librdkafka uses record batches v2 only if the ranges contain
// Produce 3 and Fetch 4, and compresses only if they contain Produce 0 (KAFKA-18659). Produce 0 to
// 2 are then refused for their message format.
func apis(placed, groups, transactions bool) []api {
	all := []api{
		produceAPI(),
		fetchAPI(),
		listOffsetsAPI(),
		metadataAPI(),
		findCoordinatorAPI(),
		apiVersionsAPI(),
		createTopicsAPI(),
		deleteTopicsAPI(),
		deleteRecordsAPI(),
		initProducerIDAPI(),
		offsetForLeaderEpochAPI(),
		describeConfigsAPI(),
		alterConfigsAPI(),
		alterLogDirsAPI(),
		describeLogDirsAPI(),
		createPartitionsAPI(),
		electLeadersAPI(),
		incrementalAlterConfigsAPI(),
		movePartitionsAPI(),
		listMovesAPI(),
		describeClusterAPI(),
		describeProducersAPI(),
		describePartitionsAPI(),
	}
	all = append(all, groupAPIs()...)
	if transactions {
		all = append(all, transactionAPIs()...)
	}
	slices.SortFunc(all, func(a, b api) int { return int(a.key - b.key) })
	return slices.DeleteFunc(all, func(a api) bool { return a.placer && !placed || a.group && !groups })
}

// handler adapts a function that fills in a response of the request's version.
func handler[Req kmsg.Request, Resp kmsg.Response](f func(context.Context, *Server, Req, Resp)) func(context.Context, *Server, kmsg.Request) kmsg.Response {
	return func(ctx context.Context, s *Server, req kmsg.Request) kmsg.Response {
		resp := req.ResponseKind()
		f(ctx, s, req.(Req), resp.(Resp))
		return resp
	}
}

// find returns the API of a header. An unknown key and an unsupported version close the connection,
// as they do in Kafka, except for ApiVersions, which can answer anybody.
func find(all []api, h header) (*api, error) {
	i := slices.IndexFunc(all, func(a api) bool { return a.key == h.key })
	if i < 0 {
		return nil, violates("unknown request", "unsupported API key %d", h.key)
	}
	a := &all[i]
	if !a.serves(h.version) && !a.tells(h.version) && h.key != kmsg.ApiVersions {
		return nil, a.unsupported(h.version)
	}
	return a, nil
}

// decode reads the request behind a header. A panic of the decoder counts as a malformed request:
// it must not end the node.
func (a *api) decode(h header, rest []byte) (req kmsg.Request, err error) {
	defer func() {
		if p := recover(); p != nil {
			req, err = nil, violates(malformed, "panic while decoding %s version %d: %v", a.key.Name(), h.version, p)
		}
	}()
	if !a.serves(h.version) && !a.tells(h.version) { // only ApiVersions gets here
		return unsupportedAPIVersions(), nil
	}
	body, err := skipClientID(rest, h.version >= a.schema.flexible)
	if err != nil {
		return nil, err
	}
	if err := a.schema.check(body, h.version); err != nil {
		return nil, violates(malformed, "%s version %d: %v", a.key.Name(), h.version, err)
	}
	req = a.key.Request()
	req.SetVersion(h.version)
	if err := req.ReadFrom(body); err != nil {
		return nil, violates(malformed, "%s version %d: %v", a.key.Name(), h.version, err)
	}
	return req, nil
}
