package assess_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/experiment/findings"
	"github.com/assay-project/assay/harness/target"
)

func namesFinding(r *assess.Risks, name string) bool {
	return slices.ContainsFunc(r.Findings, func(f assess.KnownFinding) bool { return f.Name == name })
}

// sideFlags converts the flags of a finding's experiment to those of evaluateContract.
func sideFlags(f *findings.Finding, side *findings.Side) string {
	flags := "target=" + side.Target
	words := strings.Fields(f.Run + " " + side.Run)
	for i, word := range words {
		switch word {
		case "--nodes", "--mode":
			flags += " " + word[2:] + "=" + words[i+1]
		case "--set":
			key, _, _ := strings.Cut(words[i+1], "=")
			if slices.Contains([]string{"flush.messages", "sync_interval", "appendfsync", minISRKey, elr, "transaction.protocol"}, key) {
				flags += " " + words[i+1]
			}
		}
	}
	return flags
}

func TestContractNamesEachFindingOnItsBadSide(t *testing.T) {
	all, err := findings.All()
	require.NoError(t, err)
	// The first is a bug of a client library, and the second violates no guarantee.
	unlisted := []string{"kafka-19012", "nats-4162"}
	// Every configuration has these, but one loses no data, and the other needs a weaker file system than ext4.
	unlisted = append(unlisted, "kafka-metadata-gap", "kafka-undone-truncation")
	for i := range all {
		f := &all[i]
		if slices.Contains(unlisted, f.Name) {
			continue
		}
		r, err := evaluateContract(t, sideFlags(f, &f.Bad))
		require.NoError(t, err, f.Name)
		require.True(t, namesFinding(r, f.Name), "%s needs an affects section that covers its bad side", f.Name)
		for _, known := range r.Findings {
			require.Subset(t, []string{
				contract.LeaderDies, contract.LeaderLosesDisk, contract.LeaderAlone, contract.LeaderLosesPower, contract.AllLosePower,
			}, known.Scenarios, known.Name)
		}
		// Some fixed sides differ only in the workload, the disk or the faults. A client's protocol
		// alone does not prevent a late EndTxn.
		fixed := sideFlags(f, &f.Fixed)
		if f.Fixed.Target == "" || fixed == sideFlags(f, &f.Bad) {
			continue
		}
		if f.Name == "kafka-17754" {
			fixed += " transaction.version=2"
		}
		r, err = evaluateContract(t, fixed)
		require.NoError(t, err, f.Name)
		require.False(t, namesFinding(r, f.Name), f.Name)
	}
}

func TestContractNamesCompressedTruncationOnlyWhereRecoveryTruncates(t *testing.T) {
	for flags, want := range map[string]bool{
		"target=nats@2.15.0 sync_interval=always":         true,
		"target=nats@2.14.5 sync_interval=always":         false,
		"target=nats@2.15.0 sync_interval=always nodes=1": false,
		"target=nats@2.15.0":                              false,
	} {
		r, err := evaluateContract(t, flags)
		require.NoError(t, err, flags)
		require.Equal(t, want, namesFinding(r, "nats-compressed-truncation"), flags)
	}
}

func TestContractWarnsOfPowerLossDespiteKafkaFlush(t *testing.T) {
	const finding = "kafka-unsynced-time-index"
	const broker = "server.properties\nnode.id=1\n" + replicated
	r, err := evaluateContract(t, "", broker+"log.flush.interval.messages=1")
	require.NoError(t, err)
	power := r.Risks[len(r.Risks)-1]
	require.Empty(t, power.Loses)
	require.NotNil(t, power.Warnings)
	require.Contains(t, power.Warnings.Findings, finding)

	r, err = evaluateContract(t, "", broker)
	require.NoError(t, err)
	require.False(t, namesFinding(r, finding))
}

func TestContractWarnsOfBugsInTheImagesVersion(t *testing.T) {
	const config = "nats.conf\njetstream {store_dir: /data, sync_interval: always}"
	for _, c := range []struct {
		flags, tag, version string
		warned              bool
	}{
		{"", ":2.10.18-alpine", "2.10.18 file", true},
		{"", ":2.10.19@sha256:ab", "2.10.19 file", false},
		{"", ":2.10", "2.10.0 assumed", true},
		{"", ":${TAG:-2.10.18}", "2.10.18 assumed", true},
		{"", ":latest", "2.15.3 assumed", false},
		{"", "@sha256:ab", "2.15.3 assumed", false},
		{"target=nats@2.10.18", ":2.11.9", "2.10.18 flag", true},
	} {
		service := "image: 'nats" + c.tag + "', command: -c /nats.conf, volumes: [./nats.conf:/nats.conf, d:/data]"
		r, err := evaluateContract(t, c.flags, composeFile(service), config)
		require.NoError(t, err)
		require.Equal(t, c.version, settingOf(r, "version"))
		require.True(t, strings.HasPrefix(c.version, r.Version+" "), r.Version)
		power := r.Risks[len(r.Risks)-1]
		require.Empty(t, power.Loses)
		require.Equal(t, c.warned, slices.Contains(power.Warnings.Findings, "nats-5729"), c.tag)
		assumed := slices.ContainsFunc(power.Assumed, func(s target.Setting) bool { return s.Name == "version" })
		require.Equal(t, strings.HasSuffix(c.version, "3 assumed"), assumed, c.tag)
	}
	const dledger = "config: {brokerRole: SYNC_MASTER, enableDLegerCommitLog: true}"
	for file, want := range map[string]bool{
		composeFile("image: 'redis:7.2.4-alpine'"):                                            true,
		composeFile("image: 'redis:7.4.1'"):                                                   false,
		"values.yaml\nimage: {repository: apache/rocketmq, tag: 5.3.1}\nb: {" + dledger + "}": true,
		"values.yaml\nimage: {repository: apache/rocketmq, tag: 5.1.4}\nb: {" + dledger + "}": false,
	} {
		r, err := evaluateContract(t, "", file)
		require.NoError(t, err, file)
		require.Equal(t, want, namesFinding(r, "redis-12898") || namesFinding(r, "rocketmq-9084"), file)
	}
}

// want has a letter for each failure: L for a loss, W for nothing with a warning about a component,
// and - for nothing. The failure in which the followers crash always loses messages, and is omitted.
func TestContractWarnsOfStatefulComponents(t *testing.T) {
	const durable = replicated + "log.flush.interval.messages=1\n"
	const broker = "server.properties\nnode.id=1\n" + durable
	const strimzi = "k.yaml\nkind: Kafka\nmetadata: {name: k}\nspec:\n  kafka: {config: [" +
		"default.replication.factor=3, min.insync.replicas=2, log.flush.interval.messages=1]}\n"
	const pool = "---\nkind: KafkaNodePool\nspec: {replicas: 3, roles: "
	const chart = "values.yaml\nreplicaCount: 3\nconfiguration: [default.replication.factor=3, min.insync.replicas=2, log.flush.interval.messages=1]\n"
	const usesS0 = broker + "zookeeper.connect=s0:2181"
	const voters = "controller.quorum.voters=7@a:1,8@b:1,9@c:1\n"
	for _, c := range []struct {
		files []string
		want  string
	}{
		{[]string{broker}, "----"},
		{[]string{broker + "process.roles=broker,controller\n" + voters}, "----"},
		{[]string{broker + "process.roles=broker,controller\ncontroller.quorum.voters=1@a:1"}, "-WWW"},
		{[]string{broker + "process.roles=broker,controller\nmetadata.log.dir=/dev/shm/m"}, "---L"},
		{[]string{broker + "process.roles=broker\n" + voters}, "---W"},
		{[]string{broker + "process.roles=broker\n" + voters, controller + durable + voters}, "---W"},
		{[]string{broker + "zookeeper.connect=a,b,c"}, "---W"},
		{[]string{broker + "remote.log.storage.system.enable=true"}, "---W"},
		{[]string{usesS0}, "-WWW"},
		{[]string{usesS0, "zoo.cfg\nclientPort=2181\ndataDir=/dev/shm/z"}, "-WWL"},
		{[]string{usesS0, composeFile("image: zookeeper, volumes: [a:/data, b:/datalog]")}, "-WWW"},
		{[]string{usesS0, composeFile("image: zookeeper, volumes: [a:/data]")}, "-WWL"},
		{[]string{usesS0, composeFile("image: confluentinc/cp-zookeeper, volumes: [a:/var/lib/zookeeper/data]")}, "-WWL"},
		{[]string{usesS0, composeFile("image: bitnami/zookeeper, volumes: [a:/bitnami/kafka]")}, "-WWL"},
		{[]string{usesS0, podFile("image: shop/zookeeper", "/data", "emptyDir: {}")}, "-WWL"},
		{[]string{broker + "zookeeper.connect=other", composeFile("image: zookeeper, tmpfs: /data")}, "-WWW"},
		{[]string{strimzi + "  zookeeper: {replicas: 3, storage: {type: ephemeral}}"}, "-WWL"},
		{[]string{strimzi + "  zookeeper: {replicas: 3, storage: {type: persistent-claim}}"}, "---W"},
		{[]string{strimzi}, "WWWW"},
		{[]string{strimzi + pool + "[broker, controller]}"}, "----"},
		{[]string{strimzi + pool + "[broker]}\n" + pool + "[controller]}"}, "---W"},
		{[]string{strimzi + pool + "[broker]}\n" + pool + "[controller], storage: {type: ephemeral}}"}, "-WWL"},
		{[]string{chart + "zookeeper: {replicaCount: 3, persistence: {enabled: false}}"}, "-WWL"},
		{[]string{chart + "zookeeper: {enabled: false, persistence: {enabled: false}}"}, "----"},
		{[]string{chart + "postgresql: {enabled: true}"}, "WWWW"},
		{[]string{broker, composeFile("image: redis")}, "WWWW"},
		{[]string{broker, composeFile("image: postgres", "image: shop/app, environment: [APP_ACKS=all]")}, "WWWW"},
		{[]string{broker, composeFile("image: shop/app, environment: [APP_ACKS=all]", "image: shop/db, volumes: [d:/d]")}, "WWWW"},
		{[]string{broker, composeFile("image: shop/app, environment: [APP_ACKS=all]", "image: nginx, volumes: [./www:/www]")}, "----"},
	} {
		r, err := evaluateContract(t, "target=kafka@4.1.0", c.files...)
		require.NoError(t, err, c.files)
		var got string
		for _, risk := range r.Risks {
			switch {
			case risk.Scenario == contract.LeaderAlone:
			case risk.Loses != "":
				got += "L"
			case risk.Warnings != nil && risk.Warnings.NotEvaluated != nil:
				got += "W"
			default:
				got += "-"
			}
		}
		require.Equal(t, c.want, got, c.files)
	}
}

func TestContractListsControllersAndSentinel(t *testing.T) {
	const elected = safeMaster + "enableControllerMode=true\n"
	for want, files := range map[string][]string{
		"the controllers": {elected},
		"controller":      {elected, "c.conf\ncontrollerDLegerGroup=g"},
		"controller s0":   {elected, composeFile("image: apache/rocketmq, command: sh mqcontroller")},
		"Sentinel s1":     {composeFile(durableRedis, "image: bitnami/redis-sentinel")},
	} {
		r, err := evaluateContract(t, "", files...)
		require.NoError(t, err)
		require.Len(t, r.NotEvaluated, 1, want)
		require.Equal(t, want+" metadata", r.NotEvaluated[0].Name+" "+r.NotEvaluated[0].Stores)
	}
}

func TestDirectoryPerContainerIsEphemeral(t *testing.T) {
	const image = "image: wurstmeister/kafka"
	workload := func(kind, container, mount string) string {
		return "w.yaml\nkind: " + kind + "\nspec:\n template:\n  spec:\n   volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]\n" +
			"   containers: [{" + container + ", volumeMounts: [{name: v, mountPath: /kafka" + mount + "}]}]"
	}
	const podName = "env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]"
	const redis = "image: redis, " + podName + ", args: [--dir, "
	for file, want := range map[string]string{
		composeFile(image + ", volumes: [d:/kafka]"):                                                "true file",
		composeFile(image + ", volumes: [d:/kafka], hostname: k1"):                                  "",
		composeFile(image + ", volumes: [d:/kafka], hostname: '{{.Task.ID}}'"):                      "true file",
		composeFile(image + ", volumes: [d:/kafka], environment: [KAFKA_LOG_DIRS=/kafka/a]"):        "",
		composeFile(image + ", volumes: [d:/other], hostname: k1"):                                  "true file",
		composeFile("image: nats, volumes: [d:/d], command: 'nats-server -js -sd /d/$$(hostname)'"): "true file",
		workload("Deployment", image, ""):                                                           "true file",
		workload("StatefulSet", image, ""):                                                          "",
		workload("Deployment", redis+"/kafka/$(POD)]", ""):                                          "true file",
		workload("Deployment", redis+"/kafka]", ", subPathExpr: $(POD)"):                            "true file",
		workload("StatefulSet", redis+"/kafka]", ", subPathExpr: $(POD)"):                           "",
	} {
		r, err := evaluateContract(t, "", file)
		require.NoError(t, err, file)
		require.Equal(t, want, settingOf(r, "ephemeral storage"), file)
	}
}

func TestContractOffersNoSettingAgainstRocketMQAcksAlone(t *testing.T) {
	const finding, controller = "rocketmq-acks-alone", "target=rocketmq@5.5.0 mode=controller"
	r, err := evaluateContract(t, controller+" minInSyncReplicas=2 flushDiskType=SYNC_FLUSH")
	require.NoError(t, err)
	require.True(t, namesFinding(r, finding))

	r, err = evaluateContract(t, controller)
	require.NoError(t, err)
	alone := slices.IndexFunc(r.Risks, func(risk assess.Risk) bool { return risk.Scenario == contract.LeaderAlone })
	advice := ""
	for _, change := range r.Risks[alone].Remedy.Changes {
		for _, step := range change.Steps {
			advice += step.Text
		}
	}
	require.Contains(t, advice, "minInSyncReplicas=2")
	require.Contains(t, advice, finding)
}
