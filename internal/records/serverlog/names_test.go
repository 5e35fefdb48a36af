package serverlog_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/records/serverlog"
)

func TestTopicAndIndexAsSeparateFields(t *testing.T) {
	known := slices.Concat(serverlog.PartitionNames("log", 2, 2), serverlog.PartitionNames("log", 3, 3), serverlog.PartitionNames("log-2", 0, 4))
	for line, want := range map[string][]string{
		"currentLogicOffset: 40 Topic: log QID: 3 Diff: 2":    {"log-3"},
		"Topic: log-2 QId: 0":                                 {"log-2-0"},
		"[topic=log, brokerName=g0, queueId=3]":               {"log-3"},
		"topic log, offset 2, queueId 3":                      {"log-3"},
		"partition 3 of topic log":                            {"log-3"},
		"topic=log queueId=2, topic=log-2 queueId=0":          {"log-2", "log-2-0"},
		"queueId=3 topic=log, queueId=0 topic=log-2":          {"log-3", "log-2-0"},
		`{"msg":"cut","at":{"topic":"log","partition_id":3}}`: {"log-3"},
		"\x1b[36mtopic\x1b[0m=log \x1b[36mpartition\x1b[0m=3": {"log-3"},
		"topic partition log-3":                               {"log-3"},
		"topic=log queueId=-1":                                nil,
		"reviveQueueId=3 topic=log":                           nil,
		"queueId=3":                                           nil,
	} {
		var got []string
		for name := range (serverlog.Entry{Line: serverlog.Line{Text: line}}).Names {
			if slices.Contains(known, name) {
				got = append(got, name)
			}
		}
		require.Equal(t, want, got, line)
	}
}

func TestOtherErrorsDoNotDisplaceAWarningAboutThePartition(t *testing.T) {
	const warning = "00:00:11 WARN logic queue order maybe wrong, Topic: keyed QID: %d Diff: 20\n"
	var noise string
	for _, word := range []string{"flush", "send", "register", "heartbeat", "sync", "fetch", "scan"} {
		noise += "00:00:15 ERROR " + word + " failed\n"
	}
	logs := serverlog.Logs{
		"n1": slices.Values(readLines(noise)),
		"n2": slices.Values(readLines(fmt.Sprintf(warning+warning, 1, 3))),
	}
	found := logs.Unusual(serverlog.Query{
		From: 10 * time.Second, Intact: 12 * time.Second, To: 20 * time.Second,
		Nodes: []string{"n1"}, Partitions: map[string]bool{"keyed-3": true, "keyed-1": false},
	})
	require.Contains(t, found[0].Text, "QID: 3")
}

func TestConnectionErrorsAndThreadDumpsAreShownOnlyWithoutBetterLines(t *testing.T) {
	const noise = "00:00:11 WARN connect to master failed\n" +
		"00:00:12 ERROR sync failed\nexample.RemotingConnectException: 10.0.0.1\n" +
		"00:00:13 WARN broker jstack\nmain TID: 1 STATE: WAITING\n"
	unusual := func(log string) []serverlog.Excerpt {
		return serverlog.Logs{"n1": slices.Values(readLines(log))}.Unusual(serverlog.Query{
			From: 10 * time.Second, To: 20 * time.Second, Nodes: []string{"n1"}, Partitions: map[string]bool{"keyed-3": true},
		})
	}
	require.Len(t, unusual(noise), 3)
	found := unusual(noise + "00:00:14 WARN queue order maybe wrong, Topic: keyed QID: 3\n")
	require.Len(t, found, 1)
	require.Contains(t, found[0].Text, "QID: 3")
}
