package options

import (
	"cmp"
	"maps"
)

// The preset option selects the defaults of the durability options. An option that is given
// overrides it.
const (
	Preset = "preset"
	// PresetDurable acknowledges an acks=all write when it would survive the loss of one disk, or a
	// power loss of all nodes. It uses Option.Default.
	PresetDurable = "durable"
	// PresetVendor has the weaker defaults of the system that a mode models. It uses Option.Vendor.
	PresetVendor = "vendor"
)

func presetOption() Option {
	return Option{
		Name: Preset, Default: PresetDurable, Allowed: PresetDurable + " or " + PresetVendor,
		Doc: "defaults of the durability options; durable: an acknowledged write survives the loss of one disk, " +
			"or a power loss of all nodes; vendor: RocketMQ's or Kafka's own defaults, which can lose it",
	}
}

// defaultUnder returns the option's default under a preset.
func (o Option) defaultUnder(preset string) string {
	if preset == PresetVendor {
		return cmp.Or(o.Vendor, o.Default)
	}
	return o.Default
}

// ForReplicas returns the explicit options for a cluster that can store a message on the given
// number of nodes. If that is one, it adds the Option.Single value of each option that is not set.
// It is not for a cluster that can grow, which would keep acknowledging one copy.
func ForReplicas(table []Option, explicit map[string]string, replicas int) map[string]string {
	values := make(map[string]string)
	for _, o := range table {
		if replicas == 1 && o.Single != "" {
			values[o.Name] = o.Single
		}
	}
	maps.Copy(values, explicit)
	return values
}
