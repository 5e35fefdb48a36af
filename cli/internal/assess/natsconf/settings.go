// Package natsconf derives the effective settings of JetStream from users' files.
package natsconf

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess/configfile"
	"github.com/assay-project/assay/cli/internal/assess/derive"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/nats"
)

// ReadSettings implements target.Target.ReadSettings, for nats.conf. Keys and their aliases are those of
// server/opts.go.
func ReadSettings(files []target.UserFile, versionFlag string) (*target.Settings, error) {
	return derive.ReadSettings(files, configfile.NATS, versionFlag, func(input *configfile.Input) (*target.Settings, error) {
		return deriveSettings(input, versionFlag)
	})
}

func deriveSettings(input *configfile.Input, versionFlag string) (*target.Settings, error) {
	scopes := input.Scopes
	var all []*derive.Builder
	for i := range scopes {
		s := &scopes[i]
		b := derive.New(s.String())
		readStorage(b, s)
		b.ApplyReleaseVersion(s, versionFlag, nats.DefaultVersion)
		readSyncInterval(b, s)
		replicas := target.Setting{Name: nats.OptReplicas, Option: target.OptNodes, Value: "1"}
		rule := derive.Rule{Option: target.OptNodes, Plausible: []string{"1", "3"}}
		rule.MarkAssumed(&replicas, "each stream sets its own, and the default is 1 even in a cluster")
		b.Apply(replicas)
		all = append(all, b)
	}
	return derive.Join(input, all)
}

// jetStreamKey returns the full key of the first of a setting's aliases that is set, or "".
func jetStreamKey(s *configfile.Scope, aliases ...string) string {
	for _, name := range aliases {
		if _, ok := s.Values[nats.JetStreamPrefix+name]; ok {
			return nats.JetStreamPrefix + name
		}
	}
	return ""
}

// jetStreamEnabledSetting returns whether a file enables JetStream, as "enabled" or "disabled".
func jetStreamEnabledSetting(s *configfile.Scope) target.Setting {
	const name = "jetstream"
	for _, key := range []string{name, jetStreamKey(s, "enabled", "enable")} {
		v := s.Values[key]
		if v.Unresolved != "" {
			return target.Setting{Name: name, Value: "disabled", Source: target.Assumed, Hint: v.Unresolved + " has no value"}
		}
		if slices.Contains([]string{"false", "off", "no", "disable", "disabled"}, strings.ToLower(v.Text)) {
			return derive.FileSetting(name, configfile.Value{Text: "disabled", At: v.At})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s.Values)) {
		if key == name || strings.HasPrefix(key, nats.JetStreamPrefix) {
			return derive.FileSetting(name, configfile.Value{Text: "enabled", At: s.Values[key].At})
		}
	}
	return target.Setting{
		Name: name, Value: "disabled", Source: target.Assumed,
		Hint: "if the server starts with -js, add jetstream {} to the file",
	}
}

// readStorage records the risks of a server that stores no messages, or stores them only in memory
// or in a temporary directory.
func readStorage(b *derive.Builder, s *configfile.Scope) {
	scenarios := []string{
		contract.LeaderDies, contract.LeaderLosesDisk, contract.LeaderAlone, contract.LeaderLosesPower, contract.AllLosePower,
	}
	var reason string
	limit := jetStreamKey(s, "max_file_store", "max_file")
	switch size := s.Values[limit].Text; {
	case b.Apply(jetStreamEnabledSetting(s)) == "disabled":
		reason = "the file does not enable JetStream, and Core NATS stores no messages"
	case strings.HasPrefix(size, "0") && !strings.ContainsAny(size, "123456789"):
		b.Apply(derive.FileSetting(limit, s.Values[limit]))
		reason = "file storage is limited to 0, so streams are only in memory"
	default:
		b.Apply(target.Setting{
			Name: "storage", Value: "file", Source: target.Assumed, Protects: scenarios,
			Hint: "each stream sets its own; memory streams, and publishes that await no acknowledgement, can lose more",
		})
		b.Apply(target.Setting{
			Name: "persist_mode", Value: "default", Source: target.Assumed,
			Protects: []string{contract.LeaderDies, contract.AllLosePower},
			Hint:     "a stream with one replica can set async (since 2.12), and then acknowledges before it writes, whatever sync_interval is",
		})
		b.ApplyStorage(s, contract.SizeNone, nats.PersistentStorage().Text())
		return
	}
	b.Exposures = append(b.Exposures, target.Exposure{
		Scenarios: scenarios, Size: contract.SizeEverything, Reason: reason, Remedy: nats.FileStreams().Text(),
	})
}

func readSyncInterval(b *derive.Builder, s *configfile.Scope) {
	rule := derive.Rule{
		Key:       nats.JetStreamPrefix + nats.OptSyncInterval,
		Option:    nats.OptSyncInterval,
		Default:   nats.DefaultSyncInterval,
		Plausible: []string{nats.DefaultSyncInterval, nats.SyncAlways},
	}
	if key := jetStreamKey(s, nats.OptSyncInterval, "sync"); key != "" {
		rule.Key, rule.AllowedValues = key, []string{strings.ToLower(s.Values[key].Text)} // validated below
	}
	if v, ok := s.Values[nats.OptSyncInterval]; ok {
		b.Notef("%s: %s counts only inside the jetstream block", v.At, nats.OptSyncInterval)
	}
	setting := b.Read(rule, s)
	if derive.ParseCount(setting.Value) > 0 {
		setting.Value += "s" // a bare number is seconds
	}
	if nats.CheckSyncInterval(b.Apply(setting)) != nil {
		b.Err = fmt.Errorf("%s: invalid %s (want always, or a duration such as 10s)", s.Values[rule.Key].At, nats.OptSyncInterval)
	}
}
