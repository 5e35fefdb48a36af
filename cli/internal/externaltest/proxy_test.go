package externaltest

import (
	"cmp"
	"encoding/binary"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// proxy is a loopback Kafka proxy that simulates broker bugs. It expects one partition in each
// Produce and Fetch request.
type proxy struct {
	ports map[string]int32 // by broker address: the port of the listener in front of it

	mu          sync.Mutex      // guards the fields below
	acked       int             // the number of acknowledged Produce requests
	nextOffset  int64           // the offset after the last acknowledged batch
	firstLeader string          // the address of the broker that acknowledged the first batch
	seen        map[string]bool // the records of each batch so far
	proxyFaults
}

// proxyFaults selects the bugs that a proxy simulates. The zero value simulates none.
type proxyFaults struct {
	dropAll         bool              // acknowledge all batches without forwarding them
	dropAtNewLeader bool              // acknowledge and drop the first new batch after a leader change
	logStartOffset  int64             // report this log start offset
	unreadableBelow int64             // fail fetches below this offset with CORRUPT_MESSAGE
	throttledPolls  int               // throttle this many fetches, as if a quota were exceeded
	settings        map[string]string // DescribeConfigs reports these, and CreateTopics does not
	hideSettings    bool              // neither DescribeConfigs nor CreateTopics reports settings
	rejectCodecs    bool              // reject compressed batches

	alterBatch    func([]byte) // changes each produced batch in place
	alterResponse func(kmsg.Request, kmsg.Response)
	// maxVersions caps the API versions; -1 removes an API. A newer request closes the connection.
	maxVersions map[kmsg.Key]int16
}

// startProxy returns a proxy and its bootstrap addresses.
func startProxy(t *testing.T, brokers []string, faults proxyFaults) (p *proxy, addrs []string) {
	p = &proxy{ports: make(map[string]int32), seen: make(map[string]bool), proxyFaults: faults}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, broker := range brokers {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { l.Close() })
		p.ports[broker], addrs = int32(l.Addr().(*net.TCPAddr).Port), append(addrs, l.Addr().String())
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				go p.serve(conn, broker)
			}
		}()
	}
	return p, addrs
}

func (p *proxy) withLock(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (p *proxy) serve(client net.Conn, addr string) {
	defer client.Close()
	broker, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer broker.Close()
	for frame := readFrame(client); frame != nil; frame = readFrame(client) {
		r := kbin.Reader{Src: frame[4:]}
		req := kmsg.RequestForKey(r.Int16())
		req.SetVersion(r.Int16())
		header := kbin.AppendInt32(nil, r.Int32())
		r.NullableString()
		if req.IsFlexible() {
			kmsg.SkipTags(&r)
		}
		if req.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
			header = append(header, 0)
		}
		if maxVersion, capped := p.maxVersions[kmsg.Key(req.Key())]; capped && req.GetVersion() > maxVersion || req.ReadFrom(r.Src) != nil {
			return
		}
		if produce, ok := req.(*kmsg.ProduceRequest); ok && p.alterBatch != nil {
			p.alterBatch(produce.Topics[0].Partitions[0].Records) // Records aliases frame
		}
		resp := req.ResponseKind()
		if !p.intercept(req, resp, addr) {
			broker.Write(frame)
			if frame = readFrame(broker); frame == nil {
				return
			}
			if req.Key() == kmsg.ApiVersions.Int16() && p.maxVersions == nil || resp.ReadFrom(frame[4+len(header):]) != nil {
				client.Write(frame)
				continue
			}
		}
		p.withLock(func() { p.rewriteResponse(req, resp, addr) })
		client.Write(kbin.AppendBytes(nil, resp.AppendTo(header)))
	}
}

// intercept reports whether the proxy handles a request itself instead of forwarding it. If so, it
// fills in resp.
func (p *proxy) intercept(req kmsg.Request, resp kmsg.Response, broker string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	produce, ok := req.(*kmsg.ProduceRequest)
	if !ok {
		return false
	}
	const codecAt, recordsAt = 22, 61 // in a record batch
	batch := produce.Topics[0].Partitions[0].Records
	isRetry := p.seen[string(batch[recordsAt:])] // the old leader may have replicated it, and then dropping it loses nothing
	p.seen[string(batch[recordsAt:])] = true
	isNewLeader := p.firstLeader != "" && p.firstLeader != broker
	drops := p.dropAll || p.dropAtNewLeader && isNewLeader && !isRetry
	rejects := p.rejectCodecs && batch[codecAt]&7 != 0
	if !drops && !rejects {
		return false
	}
	topic, ack := produce.Topics[0], kmsg.NewProduceResponseTopicPartition()
	if rejects {
		ack.BaseOffset, ack.ErrorCode = -1, kerr.UnsupportedForMessageFormat.Code
	} else {
		ack.BaseOffset, p.dropAtNewLeader = p.nextOffset, false
		p.nextOffset += recordCount(produce)
	}
	resp.(*kmsg.ProduceResponse).Topics = []kmsg.ProduceResponseTopic{
		{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{ack}},
	}
	return true
}

func recordCount(req *kmsg.ProduceRequest) int64 {
	const countAt = 57 // in a record batch
	return int64(binary.BigEndian.Uint32(req.Topics[0].Partitions[0].Records[countAt:]))
}

func (p *proxy) rewriteResponse(req kmsg.Request, resp kmsg.Response, broker string) {
	if p.alterResponse != nil {
		p.alterResponse(req, resp)
	}
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for i, k := range resp.ApiKeys {
			if maxVersion, capped := p.maxVersions[kmsg.Key(k.ApiKey)]; capped {
				resp.ApiKeys[i].MaxVersion = min(k.MaxVersion, maxVersion)
			}
		}
		resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.MaxVersion < 0 })
	case *kmsg.MetadataResponse:
		for i := range resp.Brokers {
			b := &resp.Brokers[i]
			b.Host, b.Port = "127.0.0.1", p.ports[net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))]
		}
	case *kmsg.ProduceResponse:
		if ack := resp.Topics[0].Partitions[0]; ack.ErrorCode == 0 {
			p.nextOffset = max(p.nextOffset, ack.BaseOffset+recordCount(req.(*kmsg.ProduceRequest)))
			p.firstLeader = cmp.Or(p.firstLeader, broker)
			p.acked++
		}
	case *kmsg.FetchResponse:
		switch offset := req.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset; {
		case p.throttledPolls > 0:
			p.throttledPolls--
			resp.Topics, resp.ThrottleMillis = nil, 10
		case offset < p.logStartOffset:
			resp.Topics[0].Partitions[0].ErrorCode = kerr.OffsetOutOfRange.Code
		case offset < p.unreadableBelow:
			resp.Topics[0].Partitions[0].ErrorCode = kerr.CorruptMessage.Code
		}
	case *kmsg.ListOffsetsResponse:
		for _, topic := range resp.Topics {
			switch found := &topic.Partitions[0]; {
			case found.Offset < 0 || found.Offset >= p.logStartOffset:
			case req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp < 0:
				found.Offset = p.logStartOffset
			default: // the proxy does not know the timestamps of the remaining records
				found.ErrorCode = kerr.OffsetNotAvailable.Code
			}
		}
	case *kmsg.CreateTopicsResponse:
		if p.hideSettings {
			resp.Topics[0].Configs = nil
		}
	case *kmsg.DescribeConfigsResponse:
		topic := &resp.Resources[0]
		for name, value := range p.settings {
			topic.Configs = append(topic.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
		}
		if p.hideSettings {
			topic.ErrorCode, topic.Configs = kerr.TopicAuthorizationFailed.Code, nil
		}
	}
}
