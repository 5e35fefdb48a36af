package grouped

import (
	"context"
	"errors"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/internal/settings"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
)

// SegmentBytes returns the size of the segments of a group's log, which all topics share: the
// smallest one that a topic or the node asks for.
func SegmentBytes(m *partitions.Machine, node int64) int64 {
	for _, t := range m.Topics() {
		node = min(node, settings.Number(t.Configs, settings.SegmentBytes, node))
	}
	return node
}

// all asks for settings, and for no others.
func all(configs map[string]string) map[string]*string {
	if len(configs) == 0 {
		return nil
	}
	set := make(map[string]*string, len(configs))
	for name, value := range configs {
		set[name] = &value
	}
	return set
}

// ConfigureTopic implements replication.Topics. After an error, some groups may have the change,
// and a second call completes it.
func (s *Topics) ConfigureTopic(ctx context.Context, name string, c replication.Settings) error {
	req := Request{Op: Configure, Name: name, Set: c.Set, Replace: c.Replace, Validate: c.Validate}
	a, err := s.ask(ctx, 0, req)
	if err != nil || c.Validate {
		return err
	}
	req.ID, req.Set, req.Replace = a.ID, all(a.Configs), true
	return s.askOthers(ctx, req)
}

// askOthers has all other groups carry out what group 0 has decided. During an upgrade, the
// leader of a group may not know a setting yet. The topic then lacks it there, and the error says
// what to do.
func (s *Topics) askOthers(ctx context.Context, req Request) error {
	var lacks error
	for g := int32(1); g < s.Groups; g++ {
		_, err := s.ask(ctx, g, req)
		if errors.Is(err, kerr.InvalidConfig) {
			lacks = coded.Errorf(kerr.InvalidConfig, "topic %q: group %d does not have all settings, because its leader runs an older version; set them again when every node runs this one (%v)", req.Name, g, err)
			old := req
			old.Set = maps.Clone(req.Set)
			maps.DeleteFunc(old.Set, func(name string, _ *string) bool {
				return name != settings.RetentionBytes && name != settings.RetentionMS
			})
			_, err = s.ask(ctx, g, old)
		}
		if err != nil {
			return err
		}
	}
	return lacks
}

// Changed returns a topic's settings after a change. Errors are Kafka's.
func Changed(topic string, old map[string]string, c replication.Settings) (map[string]string, error) {
	configs := make(map[string]string)
	if !c.Replace {
		maps.Copy(configs, old)
	}
	for name, value := range c.Set {
		if value == nil {
			delete(configs, name)
			continue
		}
		short, err := settings.Check(topic, name, *value)
		if err != nil {
			return nil, err
		} else if short == "" {
			return nil, coded.Errorf(kerr.InvalidConfig, "topic %q: unknown setting %s (want %s)", topic, name, strings.Join(settings.Names(), ", "))
		}
		if name == settings.FlushMessages && short == "1" { // ignoring it would weaken acknowledgements
			return nil, coded.Errorf(kerr.InvalidConfig,
				"topic %q: %s=1 is not supported here (use the node option flush)", topic, name)
		}
		configs[name] = short
	}
	if len(configs) == 0 {
		return nil, nil
	}
	return configs, nil
}

func (s *Topics) takeConfigure(l Leadership, old *partitions.Topic, r Request) (Answer, *waiting.Waiter, error) {
	if old == nil || r.ID != "" && old.ID.String() != r.ID {
		return Answer{}, nil, coded.Errorf(kerr.UnknownTopicOrPartition, "group %d does not have this topic %q", s.Group, r.Name)
	}
	configs, err := Changed(r.Name, old.Configs, replication.Settings{Set: r.Set, Replace: r.Replace})
	out := Answer{ID: old.ID.String(), Partitions: old.Partitions, Configs: configs}
	switch {
	case err != nil || r.Validate:
		return out, nil, err
	// A client's request is written even if it changes nothing here: only its commit shows that this
	// leader has not been replaced.
	case r.ID != "" && maps.Equal(configs, old.Configs):
		return out, l.Await(old.End), nil
	}
	w, err := l.Append(partitions.TopicPayload{Configure: true, ID: old.ID, Partitions: old.Partitions, Name: r.Name, Configs: configs})
	return out, w, err
}
