package planfile

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
)

// Marshal returns a plan as YAML with one line per injection. Parse reads it back unchanged.
func Marshal(p harness.Plan) []byte {
	var keys map[string]json.RawMessage
	_ = json.Unmarshal([]byte(inlineJSON(p)), &keys) // a struct is always an object
	delete(keys, "strikes")
	var out []byte
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		out = fmt.Appendf(out, "%s: %s\n", key, keys[key])
	}
	if len(p.Strikes) == 0 {
		return append(out, "strikes: []\n"...)
	}
	out = append(out, "strikes:\n"...)
	for i := range p.Strikes {
		out = fmt.Appendf(out, "  - {%s}\n", strings.Join(injectionKeys(&p.Strikes[i]), ", "))
	}
	return out
}

func injectionKeys(s *harness.Strike) (keys []string) {
	add := func(key string, present bool, value any) {
		if present {
			keys = append(keys, fmt.Sprintf("%s: %v", key, value))
		}
	}
	add("id", true, s.ID)
	add("episode", s.Episode != 0, s.Episode)
	add("fault", true, inlineJSON(s.Fault))
	add("nodes", len(s.Nodes) > 0, inlineJSON(s.Nodes))
	add("nodes_of", s.NodesOf != 0, s.NodesOf)
	add("except", len(s.Except) > 0, inlineJSON(s.Except))
	add("to", len(s.To) > 0, inlineJSON(s.To))
	add("after", s.After != 0, s.After)
	add("at", true, s.At)
	add("when", s.When != nil, formatTrigger(s.When))
	add("for", true, s.For)
	add("until", s.Until != nil, formatTrigger(s.Until))
	add("swap_when", s.SwapWhen != nil, formatTrigger(s.SwapWhen))
	add("heal_when", s.HealWhen != nil, formatTrigger(s.HealWhen))
	add("reads_first", s.ReadsFirst != 0, s.ReadsFirst)
	add("offline", s.Offline, true)
	add("scenario", s.Scenario != "", inlineJSON(s.Scenario))
	add("calm", s.Calm, true)
	add("rush_ns", s.Burst != 0, int64(s.Burst))
	add("pick", s.Pick != 0, s.Pick)
	return keys
}

var plainText = regexp.MustCompile(`^[\pL\d .-]+$`)

// formatTrigger returns the short form of a wait condition, such as "led n1 20ms", if it has one.
// Otherwise it returns the JSON that a run's manifest stores.
func formatTrigger(w *harness.When) string {
	if w == nil {
		return ""
	}
	text := strings.TrimSpace(string(w.Moment) + " " + string(w.Node))
	if w.Of != 0 {
		text += fmt.Sprint(" of ", w.Of)
	}
	if w.Later != 0 {
		text += " " + w.Later.String()
	}
	if w.Within != 0 {
		text += " within " + w.Within.String()
	}
	if w.Optional {
		text += " optional"
	}
	if parsed, err := parseTrigger(text); err != nil || *parsed != *w || !plainText.MatchString(text) {
		return inlineJSON(w)
	}
	return text
}

// inlineJSON returns a value as JSON, which is also YAML.
func inlineJSON(value any) string {
	b, _ := json.Marshal(value) // plans hold only strings, numbers and booleans
	return string(b)
}
