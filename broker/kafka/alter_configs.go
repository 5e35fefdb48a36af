package kafka

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

func alterConfigsAPI() api {
	return api{
		key: kmsg.AlterConfigs, min: 0, max: 2,
		schema: schema{fields: []field{list(bytesN(1), str(), list(str(), str())), bytesN(1)}, flexible: 2},
		handle: handler(alterConfigs),
	}
}

func incrementalAlterConfigsAPI() api {
	return api{
		key: kmsg.IncrementalAlterConfigs, min: 0, max: 1,
		schema: schema{fields: []field{list(bytesN(1), str(), list(str(), bytesN(1), str())), bytesN(1)}, flexible: 1},
		handle: handler(incrementalAlterConfigs),
	}
}

// alterConfigs gives topics the settings that are named, and no others.
func alterConfigs(ctx context.Context, s *Server, req *kmsg.AlterConfigsRequest, resp *kmsg.AlterConfigsResponse) {
	for i := range req.Resources {
		asked := &req.Resources[i]
		change := replication.Settings{Set: make(map[string]*string), Replace: true, Validate: req.ValidateOnly}
		var err error
		for _, c := range asked.Configs {
			if c.Value == nil {
				err = refuse(kerr.InvalidRequest, "%s has no value", c.Name)
			}
			change.Set[c.Name] = c.Value
		}
		if err == nil {
			err = s.configure(ctx, asked.ResourceType, asked.ResourceName, change)
		}
		out := kmsg.NewAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = asked.ResourceType, asked.ResourceName
		out.ErrorCode, out.ErrorMessage = s.codeOf(err)
		resp.Resources = append(resp.Resources, out)
	}
}

// incrementalAlterConfigs changes the settings that are named.
func incrementalAlterConfigs(ctx context.Context, s *Server, req *kmsg.IncrementalAlterConfigsRequest, resp *kmsg.IncrementalAlterConfigsResponse) {
	for i := range req.Resources {
		asked := &req.Resources[i]
		change := replication.Settings{Set: make(map[string]*string), Validate: req.ValidateOnly}
		err := s.changes(ctx, asked, change.Set)
		if err == nil {
			err = s.configure(ctx, asked.ResourceType, asked.ResourceName, change)
		}
		out := kmsg.NewIncrementalAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = asked.ResourceType, asked.ResourceName
		out.ErrorCode, out.ErrorMessage = s.codeOf(err)
		resp.Resources = append(resp.Resources, out)
	}
}

// changes adds the changes that a client asks for to set.
func (s *Server) changes(ctx context.Context, asked *kmsg.IncrementalAlterConfigsRequestResource, set map[string]*string) error {
	for _, c := range asked.Configs {
		if _, twice := set[c.Name]; twice {
			return refuse(kerr.InvalidRequest, "duplicate setting %s", c.Name)
		}
		if c.Op == kmsg.IncrementalAlterConfigOpDelete {
			set[c.Name] = nil
			continue
		}
		if c.Value == nil {
			return refuse(kerr.InvalidRequest, "%s has no value (to remove the setting, use DELETE)", c.Name)
		}
		set[c.Name] = c.Value
		if c.Op != kmsg.IncrementalAlterConfigOpSet {
			var own map[string]string
			for _, t := range s.backend.Cluster(ctx).Topics {
				if t.Name == asked.ResourceName {
					own = t.Configs
				}
			}
			value, err := s.amended(own, c.Name, c.Op, *c.Value)
			if err != nil {
				return err
			}
			set[c.Name] = &value
		}
	}
	return nil
}

// configure changes a topic's settings. A running broker's settings cannot change, so only removals
// succeed there, and do nothing. kafka-reassign-partitions removes its throttles that way, even if
// it set none.
func (s *Server) configure(ctx context.Context, kind kmsg.ConfigResourceType, name string, change replication.Settings) error {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		if name == "" {
			return refuse(kerr.InvalidRequest, "a topic has no name (nothing can be set for all topics together)")
		}
		if err := s.admit(name, change.Set); err != nil {
			return err
		}
		return s.backend.ConfigureTopic(ctx, name, change)
	case kmsg.ConfigResourceTypeBroker:
		if err := s.isThis(name); err != nil {
			return err
		}
		for _, setting := range slices.Sorted(maps.Keys(change.Set)) {
			if change.Set[setting] != nil {
				return refuse(kerr.InvalidRequest, "%s cannot be set on a running broker: its settings are in its configuration file, and it has no throttles", setting)
			}
		}
		return nil
	}
	return refuse(kerr.InvalidRequest, "unsupported resource type %s (want topic or broker)", kind)
}

// isThis returns an error unless a client means this broker, or all by an empty name.
func (s *Server) isThis(name string) error {
	if id := s.backend.Node().ID; name != "" && name != strconv.Itoa(int(id)) {
		return refuse(kerr.InvalidRequest, "this is not broker %q (want %d)", name, id)
	}
	return nil
}
