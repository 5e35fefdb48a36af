package assess_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/testing/trials"
)

const (
	durableRedis = "image: redis:7, command: redis-server --appendonly yes --appendfsync always"
	rocketBroker = "image: apache/rocketmq:5.3.1, command: sh mqbroker"
)

// composeFile returns a Compose file with the services s0, s1 and so on, each given as the fields
// of a YAML flow map.
func composeFile(services ...string) string {
	text := "compose.yaml\nservices:\n"
	for i, fields := range services {
		text += fmt.Sprintf("  s%d: {%s}\n", i, fields)
	}
	return text
}

// podFile returns a Pod manifest with one container, which mounts a volume at path.
func podFile(container, path, volume string) string {
	return fmt.Sprintf("pod.yaml\nkind: Pod\nspec:\n  containers: [{%s, volumeMounts: [{name: v, mountPath: %s}]}]\n"+
		"  volumes: [{name: v, %s}]\n", container, path, volume)
}

// settingOf returns the value and source of a setting in the weakest configuration that has it.
func settingOf(r *assess.Risks, name string) string {
	for _, c := range r.Configurations {
		for _, s := range c.Settings {
			if s.Name == name {
				return s.Value + " " + string(s.Source)
			}
		}
	}
	return ""
}

func TestContractListsUnevaluatedSystems(t *testing.T) {
	mixed := composeFile("image: redis", "image: apache/kafka", "image: 'rabbitmq:4-management'", "image: postgres")
	for _, c := range []struct {
		flags string
		files []string
		want  string // the evaluated system, followed by the unevaluated ones
	}{
		{"", []string{safeBroker}, "kafka"},
		{"", []string{composeFile("image: apache/kafka", "image: apache/kafka, command: sh /topics.sh")}, "kafka,kafka"},
		{"", []string{"application.yml\nspring: {kafka.producer.acks: 1, rabbitmq: {host: a, port: 1}}\nrocketmq.name-server: a"}, "kafka,rocketmq,rabbitmq"},
		{"", []string{"m.yaml\nkind: ConfigMap\ndata:\n a.properties: acks=1\n b.sh: kafka-topics --create\n c.sh: sleep 1"}, "kafka,kafka"},
		{"", []string{mixed}, "kafka,redis,rabbitmq,"},
		{"target=redis", []string{mixed, safeProducer}, "redis,rabbitmq,kafka,kafka,"},
		{"", []string{composeFile("image: redis", "image: nats", "image: apachepulsar/pulsar-all")}, "nats,redis,pulsar"},
		{"", []string{composeFile("image: redpandadata/redpanda"), safeProducer}, "kafka,redpanda"},
		{"", []string{safeBroker, "redis.conf\nappendonly maybe", "a.conf\ndefault_queue_type = quorum"}, "kafka,redis,rabbitmq"},
		{"", []string{safeBroker, "r.yaml\napiVersion: rabbitmq.com/v1beta1\nkind: RabbitmqCluster"}, "kafka,rabbitmq"},
		{"", []string{"values.yaml\nkafka: {replicaCount: 1}\nredis: {enabled: true}\nnats: {enabled: false}\nrabbitmq: {host: a}"}, "kafka,redis"},
	} {
		r, err := evaluateContract(t, c.flags, c.files...)
		require.NoError(t, err, c.files)
		got := r.Target
		for _, u := range r.NotEvaluated {
			got += "," + u.System
		}
		require.Equal(t, c.want, got, c.files)
	}
	_, err := evaluateContract(t, "target=nats", mixed)
	require.ErrorContains(t, err, "--target kafka")
	_, err = evaluateContract(t, "", mixed, "p.properties\nacks=2")
	require.ErrorContains(t, err, "invalid acks", "an invalid Kafka setting must not cause a fallback to Redis")
}

func TestContractEvaluatesClustersSeparately(t *testing.T) {
	const quorum, weak = "controller.quorum.voters=9@a:1\n", "b.properties\nnode.id=2\n"
	const master, replica = "image: redis", "image: redis, command: --replicaof s0 6379"
	kafka := func(more string) []string {
		return []string{brokerOnlyNode + quorum, controller + quorum + replicated, weak + more}
	}
	for _, c := range []struct {
		files  []string
		single bool // some server has no replica
	}{
		{kafka("process.roles=broker\n" + quorum), false},
		{kafka("process.roles=broker\ncontroller.quorum.voters=9@b:1"), true},
		{kafka("zookeeper.connect=z"), true},
		{[]string{composeFile(rocketBroker)}, true},
		{[]string{composeFile(master, replica)}, false},
		{[]string{composeFile(master, replica, master)}, true},
	} {
		r, err := evaluateContract(t, "", c.files...)
		require.NoError(t, err)
		require.Equal(t, c.single, r.Risks[1].Size == contract.SizeEverything, c.files)
	}
}

func TestContractFindsEphemeralStorage(t *testing.T) {
	const claim, chart = "persistentVolumeClaim: {claimName: c}", "values.yaml\nimage: {tag: 4.0.0-debian-12-r1}\nkraft: {}\n"
	cases := map[string]string{
		composeFile(durableRedis+", volumes: [d:/data]") + "volumes: {d: {driver_opts: {type: tmpfs}}}": ephemeral,
		composeFile(durableRedis + ", volumes: [{type: tmpfs, target: /data}]"):                         ephemeral,
		composeFile(durableRedis + " --dir /database, volumes: [d:/data]"):                              ephemeral,
		composeFile(durableRedis + `, volumes: ['C:\redis:/data/'], tmpfs: /tmp`):                       persistent,
		composeFile(durableRedis + ", volumes_from: [other]"):                                           assumed,
		composeFile(durableRedis + ", volumes: ['./tls:/tls:ro']"):                                      assumed,
		composeFile(rocketBroker + ", volumes: [d:/root/store]"):                                        ephemeral,
		composeFile(rocketBroker + ", volumes: [d:/root/store], user: root"):                            persistent,
		composeFile("image: confluentinc/cp-kafka, volumes: [d:/var/lib/kafka]"):                        ephemeral,
		composeFile("image: apache/kafka, volumes: [d:/a], environment: {KAFKA_LOG_DIRS: '/a/1,/b'}"):   ephemeral,
		composeFile("image: apache/kafka, volumes: [d:/a], environment: {KAFKA_LOG_DIRS: '/a/1,/a/2'}"): persistent,
		podFile("image: shop/kafka", "/data", claim):                                                    assumed,
		podFile("image: shop/kafka", "/data", "emptyDir: {}"):                                           ephemeral,
		chart + "controller: {persistence: {enabled: false}}":                                           ephemeral,
		chart + "overrideConfiguration: {log.dirs: /data}":                                              ephemeral,
		chart + "overrideConfiguration: {log.dirs: /bitnami/kafka/a}":                                   persistent,
		"values.yaml\nbroker: {persistence: {enabled: false}, config: {flushDiskType: SYNC_FLUSH}}":     ephemeral,
		"server.properties\nlog.dirs=/dev/shm/kafka":                                                    ephemeral,
		"server.properties\nlog.dirs=/tmp/kafka":                                                        assumed,
	}
	cases["redis.conf\nappendonly yes\ndir /var/run/redis"] = ephemeral
	cases[composeFile(durableRedis+", volumes: [/run/redis:/data]")] = ephemeral
	cases[composeFile(durableRedis+", volumes: [/run/media/disk:/data]")] = persistent
	for fields, want := range map[string]string{
		"command: redis-server":                   ephemeral,
		"command: redis-server --dir /data":       persistent,
		"command: redis-stack-server":             ephemeral,
		"command: redis-stack-server --dir /data": persistent,
		"environment: [REDIS_DATA_DIR=/other]":    ephemeral,
	} {
		cases[composeFile("image: redis/redis-stack, volumes: [d:/data], "+fields)] = want
	}
	for server, dir := range map[string]string{
		"image: redis/redis-stack": "/data", "image: nats, command: -js -sd js": "/js",
		durableRedis: "/data", rocketBroker: "/home/rocketmq/store", "image: nats, command: -js -sd /js": "/js",
		"image: bitnami/kafka": "/bitnami", "image: confluentinc/cp-kafka": "/var/lib/kafka/data",
	} {
		cases[composeFile(server)] = assumed
		cases[composeFile(server+", volumes: [d:"+dir+"]")] = persistent
		cases[composeFile(server+", volumes: [d:/other]")] = ephemeral
		cases[composeFile(server+", tmpfs: ["+dir+":size=1g]")] = ephemeral
		cases[podFile(server, dir, claim)] = persistent
		cases[podFile(server, "/other", claim)] = ephemeral
		cases[podFile(server, dir, "emptyDir: {}")] = ephemeral
		cases[podFile(server, dir, "hostPath: {path: /d}")] = assumed
	}
	for file, want := range cases {
		r, err := evaluateContract(t, "nodes=1", file)
		require.NoError(t, err, file)
		require.Equal(t, want, settingOf(r, "ephemeral storage"), file)
		for _, risk := range []assess.Risk{r.Risks[0], r.Risks[2]} { // a crash, and a power loss
			require.Equal(t, want == ephemeral, risk.Size == contract.SizeEverything, file)
			named := slices.ContainsFunc(risk.Assumed, func(s target.Setting) bool { return s.Name == "ephemeral storage" })
			require.Equal(t, want == assumed, named, file)
		}
	}
}

func TestBitnamiRedisTakesNoSnapshotsByDefault(t *testing.T) {
	for variables, want := range map[string]contract.Size{
		"":                     contract.SizeUnflushed,
		"REDIS_AOF_ENABLED=no": contract.SizeEverything,
		"REDIS_AOF_ENABLED=no, REDIS_RDB_POLICY=60#1": contract.SizeSinceSnapshot,
	} {
		r, err := evaluateContract(t, "", composeFile("image: bitnami/redis, environment: ["+variables+"]"))
		require.NoError(t, err)
		require.Equal(t, want, r.Risks[0].Size, variables)
	}
}

func TestContractSkipsSettingsIgnoredByImageOrChart(t *testing.T) {
	const factor, offsets, unclean = "default.replication.factor", "offsets.topic.replication.factor", "unclean.leader.election.enable"
	const extra, override = "extraConfig: " + factor + "=3\n", "overrideConfiguration: {" + factor + ": 3}\n"
	const variable = "extraEnvVars: [{name: KAFKA_CFG_DEFAULT_REPLICATION_FACTOR, value: 3}]\n"
	const groups = "controller: {replicaCount: 3}\n"
	chart := func(kafka, values string) []string {
		return []string{"values.yaml\nimage: {repository: shop/kafka, tag: " + kafka + "-debian-12-r1}\n" + values}
	}
	release := func(version string) []string {
		return []string{"r.yaml\nkind: HelmRelease\nspec:\n chart: {spec: {chart: kafka, version: " + version + "}}\n values:\n  " + groups + "  " + extra}
	}
	mounted := func(file, service, dir string) []string {
		name, _, _ := strings.Cut(file, "\n")
		return []string{composeFile(service + ", volumes: [./" + name + ":" + dir + "/" + name + "]"), file}
	}
	const aof, jetStream = "redis.conf\nappendonly yes", "nats-server.conf\njetstream {sync_interval: always}"
	for _, c := range []struct {
		files              []string
		key, want, ignored string
	}{
		{chart("3.9.0", groups+extra), factor, "3 file", ""},
		{chart("4.0.0", groups+extra), factor, "1 default", "extraConfig"},
		{chart("4.0.0", groups+override), factor, "3 file", ""},
		{chart("3.9.0", groups+override), factor, "1 default", "overrideConfiguration"},
		{chart("3.2.0", variable), factor, "3 file", ""},
		{chart("3.9.0", groups+variable), factor, "1 default", "extraEnvVars"},
		{chart("3.9.0", groups+"defaultReplicationFactor: 3"), factor, "1 default", "defaultReplicationFactor"},
		{chart("4.0.0", "config: {"+factor+": 3}\ncontroller: {config: {a.b: 1}}"), factor, "1 default", "config"},
		{[]string{"values.yaml\n" + groups + extra}, factor, "3 assumed", ""},
		{release("31.x"), factor, "3 file", ""},
		{release("32.1.0"), factor, "1 default", "extraConfig"},
		{mounted(safeBroker, "image: apache/kafka", "/mnt/shared/config"), factor, "3 file", ""},
		{mounted(safeBroker, "image: apache/kafka", "/etc/kafka"), factor, "1 default", "/etc/kafka/server.properties"},
		{mounted(safeBroker, "image: confluentinc/cp-kafka", "/etc/kafka"), factor, "1 default", "/etc/kafka/server.properties"},
		{mounted(safeBroker, "image: shop/kafka", "/etc/kafka"), factor, "3 assumed", ""},
		{mounted(safeBroker, "image: apache/kafka, command: kafka-server-start.sh /a/server.properties, "+
			"environment: [KAFKA_DEFAULT_REPLICATION_FACTOR=5]", "/a"), factor, "3 file", factor},
		{mounted(aof, "image: redis", "/etc"), "appendonly", "no default", "/etc/redis.conf"},
		{mounted(aof, "image: redis, command: redis-server /etc/redis.conf", "/etc"), "appendonly", "yes file", ""},
		{mounted(jetStream, "image: nats", ""), "jetstream.sync_interval", "always file", ""},
		{mounted(jetStream, "image: nats, command: -js", ""), "jetstream.sync_interval", "2m default", "/nats-server.conf"},
		{[]string{composeFile("image: bitnami/valkey, environment: [VALKEY_AOF_ENABLED=no]")}, "appendonly", "no file", ""},
		{[]string{composeFile("image: redis, environment: [REDIS_AOF_ENABLED=yes]")}, "appendonly", "no default", "REDIS_AOF_ENABLED"},
		{[]string{composeFile("image: redis", "image: bitnami/redis-sentinel")}, "failover", "sentinel file", ""},
		{[]string{composeFile("image: bitnami/kafka, environment: [KAFKA_CFG_NODE_ID=1]")}, offsets, "1 default", ""},
		{[]string{composeFile("image: apache/kafka")}, offsets, "1 default", ""},
		{[]string{composeFile("image: apache/kafka, environment: [KAFKA_NODE_ID=1]")}, offsets, "3 default", ""},
		{[]string{composeFile(rocketBroker + " -c /conf/$$HOSTNAME")}, "flushDiskType", "ASYNC_FLUSH assumed", ""},
		{[]string{composeFile("image: shop/kafka:3.9.0")}, "version", "3.9.0 assumed", ""},
		{[]string{"msk.properties\n" + replicated}, unclean, "false assumed", ""},
		{[]string{safeBroker}, unclean, "false default", ""},
		{[]string{"application.yml\nspring.cloud.stream.kafka.binder.brokers: k"}, "acks", "1 assumed", ""},
		{[]string{"appsettings.json\n" + `{"Kafka": {"Acks": "Leader"}}`}, "acks", "1 file", ""},
	} {
		r, err := evaluateContract(t, "", c.files...)
		require.NoError(t, err, c.files)
		require.Equal(t, c.want, settingOf(r, c.key), c.files)
		_, ignored, _ := strings.Cut(strings.Join(r.Notes, "\n"), " ignores ")
		ignored, _, _ = strings.Cut(ignored, " ")
		require.Equal(t, c.ignored, ignored, c.files)
	}
}

func TestContractSuggestsFlagsForUnsupportedFormats(t *testing.T) {
	for file, want := range map[string]string{
		"main.tf\n" + replicated:                                          "Terraform",
		"plan.txt\nresource \"kafka_topic\" \"a\" {\n}":                   "Terraform",
		"topics.sh\nKAFKA_MIN_INSYNC_REPLICAS=2\nkafka-topics --create":   "a script",
		"setup\n#!/bin/sh\ncat <<E\n" + replicated + "E\nsed -i s/3/1/ a": "a script",
		"producer.py\nacks=1":                                             "source code",
		"clusters.ini\n[a]\nmin.insync.replicas=1\n[b]\n" + replicated:    "unknown format (line 1",
		"application.conf\nacks=1\nother = {\nacks=all\n}":                "unknown format (line 2",
		"stack.yaml\nResources: {A: {Type: 'AWS::MSK::Cluster'}}":         "has no setting",
	} {
		for _, files := range [][]string{{file}, {safeBroker, file}} {
			_, err := evaluateContract(t, "", files...)
			require.ErrorContains(t, err, want)
			require.ErrorContains(t, err, "--set min.insync.replicas=")
		}
	}
	_, err := evaluateContract(t, "", "definitions.json\n"+`{"queues": [{"vhost": "/"}]}`)
	require.ErrorContains(t, err, "--target rabbitmq")
	_, err = evaluateContract(t, "", "env.sh\nexport KAFKA_MIN_INSYNC_REPLICAS=2")
	require.NoError(t, err)
}

// The test appends a password to each line of each file in turn. It must never appear in the result
// or the error.
func TestContractPrintsNoPassword(t *testing.T) {
	secrets := []string{
		"ssl.key.password=hunter2", "password=a$hunter2", "password=a,hunter2,b", "password=a/hunter2", " requirepass hunter2", " -a hunter2.sh",
		"https://user:hunter2@git.invalid/a", ` PlainLoginModule required password="hunter2";`,
	}
	for _, file := range []string{
		"server.properties\nnode.id=1\nlog.dirs=/tmp/a\nmin.insync.replicas=2\nmetadata.version=3.9\nacks=1\nisolation.level=read_committed",
		"broker.conf\nbrokerName=a\nbrokerRole=SYNC_MASTER\nstorePathRootDir=/tmp/a",
		"redis.conf\ninclude a\nappendonly yes\ndir /tmp/a\nmaxmemory-policy allkeys-lru",
		"nats.conf\nserver_name: a\ninclude a\njetstream {\nsync: always\nmax_file: 0\n}",
		"application.properties\nspring.config.import=a\nspring.config.activate.on-profile=a\nspring.kafka.producer.acks=1",
		"compose.yaml\ninclude:\n- a\nservices:\n a:\n  image: shop/redis\n  env_file: a\n  command: --dir /a\n b:\n  image: b",
		"k.yaml\nkind: Kafka\nmetadata:\n name: a\nspec:\n kafka:\n  version: 4.1.0",
	} {
		_, err := evaluateContract(t, "", file)
		require.NoError(t, err)
		for i := range strings.Count(file, "\n") {
			for _, secret := range trials.Size(secrets[:2], secrets) {
				lines := strings.Split(file, "\n")
				lines[i+1] += secret
				r, contractErr := evaluateContract(t, "", strings.Join(lines, "\n"))
				output, err := json.Marshal(r)
				require.NoError(t, err)
				require.NotContains(t, fmt.Sprint(string(output), contractErr), "hunter2", lines[i+1])
			}
		}
	}
}
