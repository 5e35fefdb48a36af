package testcluster

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/internal/kafkaproxy"
)

// Always is the number of times of an answer that is given until Heal.
const Always = -1

// Answer is a chosen answer. It has one of Code, Delay, Drop and Hold.
type Answer struct {
	API   string        // such as Produce or OffsetCommit
	On    string        // TOPIC or TOPIC/PARTITION; "": all requests
	Times int           // requests that get it, to any broker; or Always
	Code  int16         // the request is rejected with this error, and has no effect (but see appends)
	Delay time.Duration // the request is done, and its answer waits
	Drop  bool          // the request is done, and the connection ends instead of its answer
	Hold  bool          // the request is delivered late: see kafkaproxy.Held

	key  int16
	aim  aim
	used int
	late int  // held requests that the broker has responded to
	over bool // by Heal
}

// String says what the answer does.
func (a *Answer) String() string {
	request := a.API
	if a.On != "" {
		request += " for " + a.On
	}
	switch {
	case a.Code != 0:
		return fmt.Sprintf("rejection of %s with %s", request, kafkaproxy.ErrorName(a.Code))
	case a.Hold:
		return "hold of " + request
	case a.Drop:
		return "dropped response to " + request
	}
	return fmt.Sprintf("delay of %s by %v", request, a.Delay)
}

// ErrorCode returns the code of one of Kafka's errors, by its number or its name.
func ErrorCode(word string) (int16, error) {
	if n, err := strconv.ParseInt(word, 10, 16); err == nil && n != 0 {
		return int16(n), nil
	}
	plain := strings.NewReplacer("_", "", "-", "")
	if strings.EqualFold(plain.Replace(word), "NotLeaderOrFollower") { // Kafka has renamed it
		return kerr.NotLeaderForPartition.Code, nil
	}
	for code := int16(-1); code < 256; code++ {
		if code != 0 && strings.EqualFold(plain.Replace(kafkaproxy.ErrorName(code)), plain.Replace(word)) {
			return code, nil
		}
	}
	return 0, fmt.Errorf("unknown error %q (want Kafka's name or number, such as NOT_LEADER_OR_FOLLOWER or 6)", word)
}

// answers are the chosen answers of a cluster, in the order in which they are given.
type answers struct {
	mu  sync.Mutex
	all []*Answer
}

// Choose gives an answer to the next requests of an API, after those that were chosen before.
func (c *Cluster) Choose(a Answer) (err error) {
	a.key = -1
	for key := range int16(kmsg.MaxKey + 1) {
		if name := kmsg.NameForKey(key); strings.EqualFold(name, a.API) && kmsg.RequestForKey(key) != nil {
			a.key, a.API = key, name
		}
	}
	switch {
	case a.key < 0:
		return fmt.Errorf("unknown API %q (want Kafka's name, such as Produce, Fetch, Metadata or OffsetCommit)", a.API)
	case a.Times < 1 && a.Times != Always:
		return fmt.Errorf("injected response count %d (want at least 1)", a.Times)
	case a.Code == 0 && !a.Drop && !a.Hold && a.Delay <= 0:
		return errors.New("the injected response has no effect (want an error or a positive delay)")
	}
	if a.aim, err = c.parseAim(&a); err != nil {
		return err
	}
	c.answers.mu.Lock()
	defer c.answers.mu.Unlock()
	c.answers.all = append(c.answers.all, &a)
	return nil
}

// AllUsed returns an error if there is a chosen answer that no request has got.
func (c *Cluster) AllUsed() error {
	var unused []string
	c.answers.mu.Lock()
	defer c.answers.mu.Unlock()
	for _, a := range c.answers.all {
		if a.used == 0 {
			unused = append(unused, a.String())
		}
	}
	if len(unused) > 0 {
		return fmt.Errorf("no request triggered the injected %s", strings.Join(unused, ", or the "))
	}
	for _, a := range c.answers.all {
		if a.Hold && a.late == 0 {
			return fmt.Errorf("the held %s request was never delivered: "+
				"write in a later transaction or heal the cluster, while its broker is running", a.API)
		}
	}
	return nil
}

// take returns the answer for a request, or nil. An answer's first use is a fault of the ledger.
func (c *Cluster) take(r kafkaproxy.Request) *Answer {
	s, req := &c.answers, r.Body
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.all {
		if req == nil || a.key != req.Key() || a.spent() || !a.aim.matches(req) {
			continue
		}
		if a.Hold && c.proxy.Holds(r) {
			continue
		}
		if a.used++; a.used == 1 {
			c.ledger.fault(a.String())
		}
		return a
	}
	return nil
}

// delivered records the broker's response to a held request.
func (c *Cluster) delivered(a *Answer, d kafkaproxy.Delivery) {
	if d.Response == nil {
		return
	}
	result := "accepted"
	if code := kafkaproxy.ErrorCode(d.Response); code != 0 {
		result = kafkaproxy.ErrorName(code)
	}
	c.ledger.fault(fmt.Sprintf("late delivery of %s (%s)", a.API, result))
	c.answers.mu.Lock()
	defer c.answers.mu.Unlock()
	a.late++
}

func (a *Answer) spent() bool { return a.over || a.used == a.Times }

func (s *answers) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.all {
		a.over = true
	}
}

func isSessionError(code int16) bool {
	return code == kerr.FetchSessionIDNotFound.Code || code == kerr.InvalidFetchSessionEpoch.Code
}

// refusal returns an answer with an error for the request and for each of its parts.
func refusal(req kmsg.Request, code int16) kmsg.Response {
	resp := req.ResponseKind()
	mirror(reflect.ValueOf(req).Elem(), reflect.ValueOf(resp).Elem(), code)
	switch r := resp.(type) {
	case *kmsg.FetchResponse: // its own error is for the session
		r.ErrorCode = 0
		if isSessionError(code) {
			r.ErrorCode, r.Topics = code, nil
		}
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				r.Topics[i].Partitions[j].RecordBatches = []byte{} // librdkafka cannot read null
			}
		}
	case *kmsg.ProduceResponse:
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				r.Topics[i].Partitions[j].BaseOffset = -1
			}
		}
	}
	return resp
}

// mirror fills a part of an answer from that of its request. Kafka's answers repeat the lists of
// their requests, with the same names for what identifies an element.
func mirror(from, to reflect.Value, code int16) {
	if from.Kind() != reflect.Struct { // a list of names or numbers: each is an element's first such field
		for i := range to.NumField() {
			if field := to.Field(i); field.Type() == from.Type() {
				field.Set(from)
				break
			} else if field.Type() == reflect.PointerTo(from.Type()) {
				field.Set(from.Addr())
				break
			}
		}
	}
	for i := range to.NumField() {
		name, field := to.Type().Field(i).Name, to.Field(i)
		if name == "ErrorCode" {
			field.SetInt(int64(code))
		}
		if from.Kind() != reflect.Struct {
			continue
		}
		switch asked := counterpart(from, name); {
		case !asked.IsValid():
		case asked.Kind() == reflect.Slice && field.Kind() == reflect.Slice && field.Type().Elem().Kind() == reflect.Struct:
			field.Set(reflect.MakeSlice(field.Type(), asked.Len(), asked.Len()))
			for j := range asked.Len() {
				if element, ok := field.Index(j).Addr().Interface().(interface{ Default() }); ok {
					element.Default()
				}
				mirror(asked.Index(j), field.Index(j), code)
			}
		case asked.Type() == field.Type() && identifies(name):
			field.Set(asked)
		}
	}
}

// counterpart returns the field of a request that a field of its answer repeats.
func counterpart(from reflect.Value, name string) reflect.Value {
	other := map[string]string{"Coordinators": "CoordinatorKeys", "Topics": "TopicNames"}[name]
	if field := from.FieldByName(other); field.IsValid() && field.Len() > 0 {
		return field
	}
	return from.FieldByName(name)
}

func identifies(name string) bool {
	switch name {
	case "Topic", "TopicID", "Partition", "Group", "MemberID", "InstanceID", "ResourceType", "ResourceName":
		return true
	}
	return false
}
