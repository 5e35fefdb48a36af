package systems_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/systems"
)

const (
	minimalTarget = "protocol: redis\nguarantee: leader-flushed\ncommand: sh\n"
	withDatabase  = minimalTarget + "auxiliary:\n  db: {command: sh, ports: {sql: 5432}}\n"
)

func writeTarget(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "broker.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func validateTarget(t *testing.T, text string) error {
	t.Helper()
	spec := experiment.Default()
	spec.Env, spec.Target, spec.Nemesis = experiment.EnvLinux, writeTarget(t, text), []string{"power", "kill:helper"}
	return systems.Catalog().Validate(spec)
}

func TestTargetFileAcceptsEveryProtocol(t *testing.T) {
	for _, protocol := range []string{"amqp", "etcd", "kafka", "nats", "redis", "rocketmq"} {
		text := "\ufeff" + strings.NewReplacer("redis", protocol, "\n", "\r\n").Replace(withDatabase)
		require.NoError(t, validateTarget(t, text), protocol)
	}
}

func TestTargetFileErrorsNameTheLine(t *testing.T) {
	for extra, want := range map[string]string{
		"prots: {}":                           `line 4: unknown key "prots"`,
		"command: other":                      `line 4: key "command" is already defined`,
		"ports: [1]":                          "line 4: want key: value pairs",
		"ports:\n  client: 70000":             "line 5: port client",
		"ports:\n  admin: 6379":               "line 5: port 6379 already",
		"ready: {port: admin}":                `line 4: unknown port "admin"`,
		"ready: {timeout: 30}":                "line 4: invalid duration",
		"options: {acks: 1}":                  "line 4: option acks would have no effect",
		"options: {partition: 1}":             `line 4: option partition would have no effect`,
		"options: {loop: shut}":               "line 4: bad option loop",
		"observers: [n2, 3]":                  `line 4: observer "3" is not a node`,
		"nodes: 1\nobservers: n1":             "line 2: the guarantee leader-flushed needs more copies",
		"exits: [bored]":                      `line 4: unknown exit situation "bored"`,
		"mode: raft":                          `line 4: unknown mode "raft"`,
		"files:\n  a: |\n    x\n    {{.hst}}": "line 7: invalid template",
		"files:\n  ../a: x":                   `line 5: file "../a" is outside`,
		"writable: [cache]":                   `line 4: writable has "cache" (want an absolute path`,
		"writable: /cache":                    "line 4: ",
		"format: sh -c 'a b'":                 "line 4: no shell interprets",
		"env:\n  DB_PASSWORD: hunter2":        "line 5: DB_PASSWORD must not be a literal",
		"options:\n  wait: 9":                 "line 5: bad option wait",
		"auxiliary:\n  db: {image: x}":        "line 5: auxiliary node db needs a port",
		"---\nnodes: 1":                       "line 5: a second YAML document",
	} {
		require.ErrorContains(t, validateTarget(t, minimalTarget+extra), "broker.yaml: "+want)
	}
	require.ErrorContains(t, validateTarget(t, ""), "it is empty")
	require.ErrorContains(t, validateTarget(t, "nodes: 1"), "protocol is missing")
	require.ErrorContains(t, validateTarget(t, strings.Repeat("#", 1<<20)), "larger than 256 KiB")
}

func TestTargetFileSyntaxHints(t *testing.T) {
	for extra, want := range map[string]string{
		"```":                    "line 4: it is a Markdown fence",
		"env:\n\tA: b":           "line 5: it is indented with a tab",
		"nodes:\u00a03\nenv: {}": "line 4: it has a no-break space",
	} {
		require.ErrorContains(t, validateTarget(t, minimalTarget+extra), want)
	}
	require.NoError(t, validateTarget(t, withDatabase+"# a\u00a0comment"))
}

func TestTargetFileRendersTemplates(t *testing.T) {
	t.Setenv("LICENSE", "abc")
	const env = "env:\n  A: '{{.id}} {{range .nodes}}{{.host}},{{end}} {{.auxiliary.db.ports.sql}} {{.leader.name}} {{env `LICENSE`}}'"
	parsed, err := systems.Catalog().ParseTarget(target.UserFile{Text: []byte(withDatabase + env)}, true)
	require.NoError(t, err)
	at := target.Place{Addr: func(n harness.NodeID, _ string) string { return "host-" + string(n) + ":1" }}
	sys, err := parsed.System(target.Config{Mode: "replication", Nodes: 2}, at)
	require.NoError(t, err)
	process, err := sys.Process("n2")
	require.NoError(t, err)
	require.Equal(t, []string{"A=2 host-n1,host-n2, 5432 n1 abc"}, process.Env)
}

func TestTargetFileStatesWhichDisksHaveAMessage(t *testing.T) {
	parsed, err := systems.Catalog().ParseTarget(target.UserFile{Text: []byte(withDatabase)}, true)
	require.NoError(t, err)
	for name, want := range map[string]contract.Durability{
		"leader-flushed":    {Written: 1, Synced: 1, OnLeader: true},
		"majority-written":  {Written: 2, OfVoters: true},
		"all-cached":        {},
		"auxiliary-flushed": {Written: 1, Synced: 1, Auxiliary: true},
	} {
		p, err := parsed.Promise(target.Config{Mode: "replication", Nodes: 3, Options: map[string]string{"guarantee": name}})
		require.NoError(t, err)
		require.Equal(t, want, *p.Acked, name)
	}
}

func TestTargetFileCountsOnlyAssignedReplicas(t *testing.T) {
	const file = "protocol: kafka\nguarantee: majority-flushed\ncommand: broker {{.data}}\n"
	parsed, err := systems.Catalog().ParseTarget(target.UserFile{Text: []byte(file)}, true)
	require.NoError(t, err)
	for factor, want := range map[string]int{"auto": 3, "3": 2} {
		options := map[string]string{"guarantee": "majority-flushed", "replication.factor": factor}
		p, err := parsed.Promise(target.Config{Mode: parsed.Modes[0].Name, Nodes: 5, Options: options})
		require.NoError(t, err)
		require.Equal(t, want, p.Acked.Synced, factor)
	}
}

func TestTargetFileGuarantees(t *testing.T) {
	parsed, err := systems.Catalog().ParseTarget(target.UserFile{Text: []byte(withDatabase)}, true)
	require.NoError(t, err)
	const power, wipe = histories.HarmUnsynced, histories.HarmDisk
	for _, c := range []struct {
		guarantee string
		harm      histories.Harm
		nodes     string // n1 is the leader
		mayLose   bool
	}{
		{"leader-flushed", power, "n1 n2 n3", false},
		{"leader-flushed", wipe, "n2 db", false},
		{"leader-flushed", wipe, "n1", true},
		{"leader-cached", power, "n1", true},
		{"majority-flushed", wipe, "n1 db", false},
		{"majority-flushed", wipe, "n1 n2", true},
		{"majority-cached", power, "n1", false},
		{"all-cached", power, "n1 n2", false},
		{"all-cached", power, "n1 n2 n3", true},
		{"auxiliary-flushed", wipe, "n1 n2 n3", false},
		{"auxiliary-flushed", power, "db", false},
		{"auxiliary-cached", power, "db", true},
	} {
		guarantee, err := parsed.Promise(target.Config{Mode: "replication", Nodes: 3, Options: map[string]string{"guarantee": c.guarantee}})
		require.NoError(t, err)
		facts := contract.Facts{Members: map[int][]string{0: {"n1", "n2", "n3"}}}
		for n := range strings.FieldsSeq(c.nodes) {
			facts.Damages = append(facts.Damages, contract.Damage{Harm: c.harm, Node: n, Led: n == "n1", From: 1e9, Over: 2e9, Until: 3e9})
		}
		exemptions, _ := guarantee.After(facts)
		permitted, _ := exemptions.Covers(checker.LostWrite, contract.Case{Began: 9e8, Seen: 4e9, Ack: contract.AckFull})
		require.Equal(t, c.mayLose, permitted, "%+v", c)
	}
}

// countedGuarantee returns the guarantee of five nodes, of which n5 is an observer.
func countedGuarantee(t *testing.T, name, extra string) (contract.Promise, error) {
	t.Helper()
	parsed, err := systems.Catalog().ParseTarget(target.UserFile{Text: []byte(minimalTarget + "observers:\n" + extra)}, true)
	require.NoError(t, err)
	return parsed.Promise(target.Config{Mode: "replication", Nodes: 5, Options: map[string]string{"guarantee": name, "observers": "n5"}})
}

func TestTargetFileCountsCopies(t *testing.T) {
	const elections = "election-timeout: 1s"
	for _, c := range []struct {
		guarantee, extra, wiped string // n1 is the leader
		promotion               contract.Promotion
		mayLose, mayStall       bool
	}{
		{guarantee: "2-flushed", wiped: "n2 n5"},
		{guarantee: "2-flushed", wiped: "n2 n3", mayLose: true},
		{guarantee: "2-flushed", wiped: "n2 n3 n4", mayLose: true, mayStall: true},
		{guarantee: "2-flushed", wiped: "n1", mayStall: true},
		{guarantee: "2-flushed", wiped: "n1", promotion: contract.Promotion{Leader: "n2", Safe: true}},
		{guarantee: "2-flushed", extra: elections, wiped: "n1 n5"},
		{guarantee: "2-flushed", extra: elections, wiped: "n2 n3", mayLose: true, mayStall: true},
		{guarantee: "2-flushed", promotion: contract.Promotion{Leader: "n2", Safe: true}},
		{guarantee: "2-flushed", promotion: contract.Promotion{Leader: "n2"}, mayLose: true},
		{guarantee: "leader-flushed", wiped: "n2", mayStall: true},
		{guarantee: "majority-flushed", wiped: "n2 n5"},
		{guarantee: "all-flushed", wiped: "n5"},
		{guarantee: "all-flushed", wiped: "n1 n2 n3 n4", mayLose: true, mayStall: true},
		{guarantee: "all-flushed", promotion: contract.Promotion{Leader: "n2"}},
		{guarantee: "all-flushed", promotion: contract.Promotion{Leader: "n5"}, mayLose: true},
		{guarantee: "all-flushed", wiped: "n2", promotion: contract.Promotion{Leader: "n2"}, mayLose: true, mayStall: true},
	} {
		guarantee, err := countedGuarantee(t, c.guarantee, c.extra)
		require.NoError(t, err)
		facts := contract.Facts{Members: map[int][]string{0: {"n1", "n2", "n3", "n4", "n5"}}}
		for n := range strings.FieldsSeq(c.wiped) {
			facts.Damages = append(facts.Damages, contract.Damage{Harm: histories.HarmDisk, Node: n, Led: n == "n1", From: 1e9, Over: 2e9, Until: 3e9})
		}
		if c.promotion.From, c.promotion.Done = 1e9, 2e9; c.promotion.Leader != "" {
			facts.Promotions = append(facts.Promotions, c.promotion)
		}
		exemptions, _ := guarantee.After(facts)
		mayLose, _ := exemptions.Covers(checker.LostWrite, contract.Case{Began: 9e8, Seen: 4e9, Ack: contract.AckFull})
		require.Equal(t, c.mayLose, mayLose, "%+v", c)
		mayStall := slices.ContainsFunc(exemptions.List(), func(p contract.Permit) bool { return p.StallReason.Needed && p.Until > 60e9 })
		require.Equal(t, c.mayStall, mayStall, "%+v", c)
	}
	_, err := countedGuarantee(t, "5-flushed", "")
	require.ErrorContains(t, err, "of 5 nodes, only 4 have one that counts")
}

func TestTargetFileSetsWorkloadOptions(t *testing.T) {
	spec := experiment.Default()
	spec.Env, spec.Nemesis = experiment.EnvLinux, []string{"swarm"}
	spec.Target = writeTarget(t, minimalTarget+"options: {partitions: 0}")
	for spec.Seed = 1; spec.Seed <= 3; spec.Seed++ { // a random choice would replace the invalid value
		require.ErrorContains(t, systems.Catalog().Validate(spec), `partitions="0"`)
	}
	spec.Options = map[string]string{"partitions": "2"}
	require.NoError(t, systems.Catalog().Validate(spec))
	spec.Options, spec.Workload = nil, "register"
	require.NoError(t, systems.Catalog().Validate(spec))
}

func TestTargetFileHasNoStepDownLimit(t *testing.T) {
	file := target.UserFile{Text: []byte(strings.ReplaceAll(minimalTarget, "redis", "nats"))}
	parsed, err := systems.Catalog().ParseTarget(file, true)
	require.NoError(t, err)
	options := map[string]string{"guarantee": "majority-flushed"}
	guarantee, err := parsed.Promise(target.Config{Mode: "jetstream", Nodes: 3, Options: options})
	require.NoError(t, err)
	require.Zero(t, guarantee.StepsDown)
}

// Only the copy in a stored run may be ISO 8859-1, which earlier releases accepted.
func TestTargetFileMustBeUTF8UnlessStored(t *testing.T) {
	text := minimalTarget + "# Gr\xf6\xdfe\n"
	require.ErrorContains(t, validateTarget(t, text), "line 4: invalid UTF-8")
	_, err := systems.Catalog().ParseTarget(target.UserFile{Path: "broker.yaml", Text: []byte(text)}, false)
	require.NoError(t, err)
}

func TestTargetFileDescribesAQueue(t *testing.T) {
	const file = "protocol: amqp\nguarantee: leader-flushed\ncommand: broker {{.data}}\noptions: {timeout: 60}\nqueue:\n"
	const keys = "  redelivery-timeout: '{{.options.timeout}}s'\n  single-consumer: True\n  order: FIFO\n"
	for _, isNew := range []bool{true, false} { // a saved run's file is not verified
		parsed, err := systems.Catalog().ParseTarget(target.UserFile{Text: []byte(file + keys)}, isNew)
		require.NoError(t, err)
		config := target.Config{Mode: parsed.Modes[0].Name, Nodes: 1, Options: map[string]string{"timeout": "20"}}
		config.Options, err = parsed.Effective(config)
		require.NoError(t, err)
		p, err := parsed.Promise(config)
		require.NoError(t, err)
		require.Equal(t, contract.Queue{Redelivery: 20 * time.Second, SingleConsumer: true, FIFO: true}, p.Queue)

		config.Options["timeout"] = "soon"
		_, err = parsed.Effective(config)
		require.ErrorContains(t, err, `line 6: invalid duration "soons"`)
	}
	for key, want := range map[string]string{
		"redelivery-timeout: 60":               `line 6: invalid duration "60"`,
		"redelivery-timeout: -1s":              `line 6: invalid duration "-1s"`,
		"redelivery-timeout: '{{.options.x}}'": "line 6: invalid template",
		`order: '{{env "HOME"}}'`:              "line 6: invalid template",
		"single-consumer: 1":                   `line 6: unknown single-consumer "1"`,
		"order: lifo":                          `line 6: unknown order "lifo"`,
		"ordered: fifo":                        "ordered",
	} {
		require.ErrorContains(t, validateTarget(t, file+"  "+key+"\n"), want)
	}
}

func TestBufferedMessagesSurviveOnlyACleanShutdown(t *testing.T) {
	parsed, err := systems.Catalog().ParseTarget(target.UserFile{Text: []byte(minimalTarget)}, true)
	require.NoError(t, err)
	for _, c := range []struct {
		guarantee, nodes string // n1 is the leader
		crashes, mayLose bool
	}{
		{"leader-cached", "n1", true, false},
		{"leader-buffered", "n1", true, true},
		{"leader-buffered", "n2", true, false},
		{"leader-buffered", "n1 n2 n3", false, false},
		{"majority-buffered", "n1", true, false},
		{"majority-buffered", "n1 n2", true, true},
	} {
		p, err := parsed.Promise(target.Config{Mode: "replication", Nodes: 3, Options: map[string]string{"guarantee": c.guarantee}})
		require.NoError(t, err)
		nodes := strings.Fields(c.nodes)
		exemptions, _ := p.After(contract.Facts{
			Members: map[int][]string{0: {"n1", "n2", "n3"}},
			Strikes: []contract.Strike{{From: 1e9, Until: 2e9, Nodes: nodes, Led: nodes[0] == "n1", Crashes: c.crashes, Clean: !c.crashes}},
		})
		mayLose, _ := exemptions.Covers(checker.LostWrite, contract.Case{Began: 9e8, Seen: 4e9, Ack: contract.AckFull})
		require.Equal(t, c.mayLose, mayLose, "%+v", c)
		require.False(t, slices.ContainsFunc(exemptions.List(), func(p contract.Permit) bool { return p.Class == checker.Stall }),
			"a node must start again: %+v", c)
	}
}
