// Package redisconf derives the effective settings of Redis from users' files.
package redisconf

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess/configfile"
	"github.com/assay-project/assay/cli/internal/assess/derive"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/redis"
)

// ReadSettings implements target.Target.ReadSettings, for redis.conf. A replica's file is evaluated like a
// master's, because the replica may be promoted. Defaults are those of src/config.c.
func ReadSettings(files []target.UserFile, versionFlag string) (*target.Settings, error) {
	return derive.ReadSettings(files, configfile.Redis, versionFlag, func(input *configfile.Input) (*target.Settings, error) {
		return deriveSettings(input, versionFlag)
	})
}

func deriveSettings(input *configfile.Input, versionFlag string) (*target.Settings, error) {
	scopes := input.Scopes
	var sentinel *configfile.Scope
	var servers []*configfile.Scope
	for i := range scopes {
		s := &scopes[i]
		if s.Kind == configfile.Controller {
			sentinel = s
			continue
		}
		servers = append(servers, s)
	}
	if len(servers) == 0 {
		return nil, fmt.Errorf("%s configures Sentinel, which stores no data: add the master's redis.conf", scopes[0].At.File)
	}
	var all []*derive.Builder
	for _, s := range servers {
		b := derive.New(s.String())
		b.ApplyReleaseVersion(s, versionFlag, redis.DefaultVersion)
		readPersistence(b, s)
		// Replicas resynchronise from a master that restarts empty.
		b.ApplyStorage(s, contract.SizeEverything, redis.PersistentStorage().Text())
		nodes := groupSize(servers, s)
		if nodes == 1 && slices.ContainsFunc(servers, func(o *configfile.Scope) bool {
			return masterHost(o) == "" && groupSize(servers, o) > 1
		}) {
			readReplication(b, s, nil, nodes) // any Sentinel is for another master
		} else {
			readReplication(b, s, sentinel, nodes)
		}
		readEviction(b, s)
		all = append(all, b)
	}
	return derive.Join(input, all)
}

// masterHost returns the host that a server replicates, or "" for a master.
func masterHost(s *configfile.Scope) string {
	host, _, _ := strings.Cut(s.Values["replicaof"].Text, " ")
	return host
}

// groupSize returns the size of a server's replication group. If the files define several masters,
// a replica counts only for the master that it names.
func groupSize(servers []*configfile.Scope, server *configfile.Scope) int {
	masters, replicas := 0, 0
	for _, s := range servers {
		switch masterHost(s) {
		case "":
			masters++
		case cmp.Or(masterHost(server), server.Name):
			replicas++
		}
	}
	if masters == 1 {
		return len(servers)
	}
	return 1 + replicas
}

// readEnabled reports whether a directive that is off by default is on, and records it if so.
func readEnabled(b *derive.Builder, s *configfile.Scope, key string) bool {
	setting := b.Read(derive.Rule{Key: key, Default: "no", AllowedValues: []string{"no", "yes"}, Plausible: []string{"yes"}}, s)
	if setting.Value == "yes" {
		b.Apply(setting)
	}
	return setting.Value == "yes"
}

func addExposure(b *derive.Builder, e target.Exposure, scenarios ...string) {
	e.Scenarios = scenarios
	b.Exposures = append(b.Exposures, e)
}

func readPersistence(b *derive.Builder, s *configfile.Scope) {
	use := func(key, fallback string, words ...string) string {
		return b.Apply(b.Read(derive.Rule{Key: key, Option: key, Default: fallback, AllowedValues: words, Plausible: words}, s))
	}
	if use(redis.OptAppendOnly, "no", "no", "yes") == "no" {
		b.Notef("with appendonly no, a crash loses every write since the last snapshot, whatever appendfsync is")
	}
	if save, set := s.Values["save"]; set && save.Text == "" {
		addExposure(b, target.Exposure{
			Size: contract.SizeEverything, Unless: redis.OptAppendOnly + "=yes",
			Reason: `with save "" and appendonly no, the master restarts empty, and replicas resynchronise from it`,
		}, contract.LeaderDies, contract.LeaderLosesPower, contract.AllLosePower)
	}
	use(redis.OptFsync, redis.FsyncEverySecond, redis.FsyncEverySecond, "no", redis.FsyncAlways)
	if readEnabled(b, s, "no-appendfsync-on-rewrite") {
		addExposure(b, target.Exposure{
			Size: contract.SizeUnflushed, Remedy: redis.FsyncDuringRewrites().Text(),
			Reason: "no-appendfsync-on-rewrite suspends fsync during snapshots and AOF rewrites",
		}, contract.LeaderLosesPower, contract.AllLosePower)
	}
}

func readReplication(b *derive.Builder, s, sentinel *configfile.Scope, nodes int) {
	required := max(derive.ParseCount(s.Values[redis.KeyMinReplicas].Text), 0)
	if required > 0 {
		b.Notef("%s limits how long an isolated master accepts writes; no write waits for a replica", redis.KeyMinReplicas)
	}
	autoFailover := readEnabled(b, s, "cluster-enabled") || sentinel != nil
	if autoFailover {
		required = max(required, 1)
		addExposure(b, target.Exposure{
			Size:   contract.SizeUnreplicated,
			Reason: "Sentinel and Redis Cluster promote a replica that may lack the latest writes, even with WAIT",
		}, contract.LeaderDies, contract.LeaderLosesDisk, contract.LeaderLosesPower)
	}
	count := target.Setting{Name: target.OptNodes, Option: target.OptNodes, Value: strconv.Itoa(max(nodes, required+1))}
	derive.Rule{Option: target.OptNodes, Plausible: []string{"1", "3"}}.MarkAssumed(&count, "redis.conf does not list replicas")
	b.Apply(count)
	switch {
	case sentinel != nil:
		b.Apply(derive.FileSetting("failover", configfile.Value{Text: "sentinel", At: sentinel.At}))
	case !autoFailover:
		b.Apply(target.Setting{
			Name: "failover", Value: "none", Source: target.Assumed,
			Hint:     "promoting a replica loses the writes that it lacks; if you use Sentinel, add sentinel.conf",
			Protects: []string{contract.LeaderDies, contract.LeaderLosesPower, contract.AllLosePower},
		})
	}
}

// readEviction records the risk that Redis evicts keys at its memory limit, without any failure.
func readEviction(b *derive.Builder, s *configfile.Scope) {
	const limitKey, policyKey = "maxmemory", "maxmemory-policy"
	limit, policy := s.Values[limitKey], s.Values[policyKey]
	limited := limit.Unresolved != "" || strings.ContainsAny(limit.Text, "123456789") || len(s.Gaps) > 0
	name := strings.ToLower(policy.Text)
	switch {
	case !limited, policy.Unresolved == "" && slices.Contains([]string{"", "noeviction"}, name):
	case strings.HasPrefix(name, "volatile-"):
		b.Notef("%s: %s evicts keys that have an expiry; the answers hold only for other keys", policy.At, policyKey)
	default:
		b.Apply(derive.FileSetting(policyKey, policy))
		addExposure(b, target.Exposure{
			Size:   contract.SizeEverything,
			Remedy: redis.NoEviction().Text(),
			Reason: "at maxmemory, this maxmemory-policy evicts whole lists and streams, even without a failure",
		}, contract.LeaderDies, contract.LeaderLosesDisk, contract.LeaderAlone, contract.LeaderLosesPower, contract.AllLosePower)
	}
}
