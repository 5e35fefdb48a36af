package assess_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

// The values of the setting "ephemeral storage", with their sources.
const persistent, ephemeral, assumed = "", "true file", "false assumed"

// rocketService returns a Compose file whose broker reads broker.conf, and that file.
func rocketService(tag, volumes, settings string) []string {
	return []string{
		composeFile("image: 'apache/rocketmq:" + tag + "', command: sh mqbroker -c /etc/broker.conf, " +
			"volumes: [./broker.conf:/etc/broker.conf, " + volumes + "]"),
		"broker.conf\nbrokerName=a\nflushDiskType=SYNC_FLUSH\n" + settings,
	}
}

func TestStorageIsPersistentOnlyIfItsDirectoryIsCertain(t *testing.T) {
	const (
		root      = "storePathRootDir=/store\n"
		commitLog = "storePathCommitLog=/log\n"
		dledger   = root + "enableDLegerCommitLog=true\ndLegerSelfId=n0\n"
		elsewhere = "storePathDLedgerCommitLog=/log\n"
		claim     = "persistentVolumeClaim: {claimName: c}"
		kafka     = "image: apache/kafka, command: kafka-server-start.sh /opt/kafka/config/server.properties"
	)
	one := func(file string) []string { return []string{file} }
	for name, c := range map[string]struct {
		flags string
		files []string
		want  string
	}{
		"root since 4.9.4":              {"", rocketService("4.9.4", "d:/store", root), persistent},
		"root before 4.9.4":             {"", rocketService("4.9.3", "d:/store", root), ephemeral},
		"root in an unknown version":    {"", rocketService("latest", "d:/store", root), assumed},
		"root with a newer version":     {"version=5.3.1", rocketService("latest", "d:/store", root), persistent},
		"root with an older version":    {"version=4.9.3", rocketService("5.3.1", "d:/store", root), ephemeral},
		"home before 4.9.4":             {"", rocketService("4.9.3", "d:/home/rocketmq/store", ""), persistent},
		"commit log and root":           {"", rocketService("4.9.3", "d:/store, l:/log", root+commitLog), persistent},
		"commit log without its root":   {"", rocketService("5.3.1", "l:/log", root+commitLog), assumed},
		"DLedger ignores commit log":    {"", rocketService("4.9.4", "l:/log", dledger+commitLog), ephemeral},
		"DLedger in its root":           {"", rocketService("4.9.3", "d:/store", dledger+commitLog), persistent},
		"DLedger outside its root":      {"", rocketService("4.9.4", "d:/store", dledger+elsewhere), ephemeral},
		"DLedger's key before 4.9.4":    {"", rocketService("4.9.3", "d:/store", dledger+elsewhere), persistent},
		"log.dir beside an unread file": {"", one(podFile(kafka+" --override log.dir=/data", "/data", claim)), assumed},
		"unread env_file":               {"", one(composeFile(durableRedis + ", env_file: a, volumes: [d:/data]")), assumed},
		"unread include":                {"", one("redis.conf\nappendonly yes\ndir /data\ninclude a"), assumed},
		"placeholder":                   {"", one(composeFile("image: redis, command: '--dir ${D:-/data}', volumes: [d:/data]")), assumed},
		"changed directory":             {"", one(composeFile("image: redis, command: sh -c 'cd /a && redis-server', volumes: [d:/data]")), ephemeral},
		"cd after the server":           {"", one(composeFile("image: redis, working_dir: /a, command: sh -c 'redis-server; cd /data', volumes: [d:/data]")), ephemeral},
		"cd without an operand":         {"", one(composeFile("image: redis, command: sh -c 'cd && redis-server', volumes: [d:/data]")), assumed},
		"rm before the server":          {"", one(composeFile("image: redis, command: sh -c 'rm -r /data/* && redis-server', volumes: [d:/data]")), assumed},
		"tmpfs inside the directory":    {"", one(composeFile(durableRedis + ", volumes: [d:/data], tmpfs: /data/appendonlydir")), assumed},
		"absolute path on a host":       {"", one("redis.conf\nappendonly yes\ndir /data"), persistent},
		"relative path on a host":       {"", one("redis.conf\nappendonly yes\ndir ./"), assumed},
		"Redis without a directory":     {"", one("redis.conf\nappendonly yes"), assumed},
		"Kafka's default directory":     {"", one("server.properties\nnode.id=1"), assumed},
		"NATS's default directory":      {"", one("nats.conf\njetstream {}"), assumed},
		"only variables":                {"", one("kafka.env\nKAFKA_NODE_ID=1\nKAFKA_LOG_DIRS=/data"), assumed},
		"only a topic":                  {"", one(topicDescription("a", "1", "1")), assumed},
		"an excerpt":                    {"", one("a.txt\n$ grep log.dir server.properties\nlog.dir=/data\nnode.id=1"), assumed},
		"a ConfigMap without its pod":   {"", one("m.yaml\nkind: ConfigMap\ndata:\n server.properties: |\n  node.id=1\n  log.dirs=/a"), assumed},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := evaluateContract(t, "nodes=1 "+c.flags, c.files...)
			require.NoError(t, err)
			require.Equal(t, c.want, settingOf(r, "ephemeral storage"))
			powerLoss := r.Risks[len(r.Risks)-1]
			require.Equal(t, c.want == ephemeral, powerLoss.Size == contract.SizeEverything)
			named := slices.ContainsFunc(powerLoss.Assumed, func(s target.Setting) bool { return s.Name == "ephemeral storage" })
			require.Equal(t, c.want == assumed, named)
		})
	}
}

func TestRelativeConfigurationFileIsResolvedAsInTheImage(t *testing.T) {
	const home, conf = "/home/rocketmq/rocketmq-4.9.7", "/conf/broker.conf"
	const start = ", command: sh mqbroker -c ../conf/broker.conf, volumes: [./broker.conf:"
	for service, want := range map[string]string{
		"image: apache/rocketmq:4.9.7" + start + home + conf + "]":                            "SYNC_FLUSH file",
		"image: apache/rocketmq:4.9.7" + start + "/opt/rocketmq-4.9.7" + conf + "]":           "ASYNC_FLUSH assumed",
		"image: apache/rocketmq:5.3.1" + start + home + conf + "]":                            "ASYNC_FLUSH assumed",
		"image: apache/rocketmq:4.9.7, working_dir: /opt/bin" + start + "/opt" + conf + "]":   "SYNC_FLUSH file",
		"image: apache/rocketmq" + start + home + conf + "]":                                  "SYNC_FLUSH assumed",
		"image: shop/rocketmq:4.9.7" + start + home + conf + "]":                              "SYNC_FLUSH assumed",
		"image: apache/rocketmq:4.9.7" + start + home + conf + ", ./other:" + home + "/conf]": "SYNC_FLUSH file",
	} {
		r, err := evaluateContract(t, "", composeFile(service), "broker.conf\nflushDiskType=SYNC_FLUSH")
		require.NoError(t, err, service)
		require.Equal(t, want, settingOf(r, "flushDiskType"), service)
	}
}

func TestSettingThatJavaMisreadsAfterAByteOrderMarkIsAnError(t *testing.T) {
	const settings = "flushDiskType=SYNC_FLUSH\nbrokerName=a\n"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("# broker a\n" + settings)
	require.NoError(t, err)
	for file, wantError := range map[string]string{
		"broker.conf\n\ufeff" + settings:                 "broker.conf, line 1",
		"broker.conf\n" + wide:                           "broker.conf, line 2",
		"server.properties\n\ufeffmin.insync.replicas=2": "server.properties, line 1",
		"broker.conf\n\ufeff# broker a\n" + settings:     "",
		"output.txt\n" + wide:                            "",
		"redis.conf\n\ufeffappendonly yes":               "",
	} {
		_, err := evaluateContract(t, "", file)
		if wantError == "" {
			require.NoError(t, err, strings.ToValidUTF8(file, "?"))
			continue
		}
		require.ErrorContains(t, err, wantError+": Java ignores this setting because of the file's byte order mark")
	}
}
