package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/process/launch"
	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

func timeoutContext(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// unpack writes the files of an archive below dir.
func unpack(t *testing.T, file, dir string) {
	t.Helper()
	require.NoError(t, extractArchive(t.Context(), file, dir))
}

// checkServing returns an error unless at least minTopics topics exist and every partition has a
// responsive leader.
func checkServing(ctx context.Context, addrs []string, minTopics int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	cl, err := connect(addrs)
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	all, err := admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	if err := all.Error(); err != nil {
		return err
	}
	if len(all) < minTopics {
		return fmt.Errorf("%d topics (want %d)", len(all), minTopics)
	}
	if len(all) == 0 {
		return nil
	}
	ends, err := admin.ListEndOffsets(ctx, all.Names()...)
	return errors.Join(err, ends.Error())
}

// fixtureNode returns the node of a fixture, without starting it.
func fixtureNode(dir string) (*launch.Node, error) {
	n := &launch.Node{Process: launch.Process{Name: "n1", Dir: dir}}
	config, err := os.ReadFile(n.Config())
	if err != nil {
		return nil, err
	}
	listen := regexp.MustCompile(`(?m)^listen: "?([^"\s]+)`).FindSubmatch(config)
	if listen == nil {
		return nil, fmt.Errorf("%s has no line `listen: HOST:PORT`", n.Config())
	}
	n.Kafka = string(listen[1])
	return n, nil
}

// assignFreePorts replaces the addresses in a fixture's configuration with free ones.
func assignFreePorts(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, "n1.yaml")
	config, err := os.ReadFile(path)
	require.NoError(t, err)
	free, err := launch.FreeAddresses(2)
	require.NoError(t, err)
	newAddrs := make(map[string]string)
	text := regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllStringFunc(string(config), func(old string) string {
		if newAddrs[old] == "" {
			newAddrs[old] = free[len(newAddrs)%len(free)]
		}
		return newAddrs[old]
	})
	require.Len(t, newAddrs, 2)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
}

// A current node that starts on an older release's data serves everything that clients saw in that
// release, and the idempotent producer resumes its sequence. The same holds after a restart, which
// reads the files that the current version wrote.
func TestDataFromEveryReleaseOpens(t *testing.T) {
	binary := programtest.Assay(t)
	fixtures, err := filepath.Glob(filepath.Join("testdata", "nodes", "*.tar.gz"))
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(fixtures), 31)
	for i, file := range fixtures {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".tar.gz"), func(t *testing.T) {
			sampleInFastSuite(t, i)
			t.Parallel()
			checkFixtureOpens(t, binary, file)
		})
	}
}

// sampleInFastSuite leaves most fixtures to the integration suite. i is the fixture's index.
func sampleInFastSuite(t *testing.T, i int) {
	t.Helper()
	const interval = 7
	if i%interval != 0 {
		trials.Integration(t, "starts assay for each fixture of each release")
	}
}

func checkFixtureOpens(t *testing.T, binary, file string) {
	dir := t.TempDir()
	unpack(t, file, dir)
	assignFreePorts(t, dir)
	want, err := os.ReadFile(filepath.Join(dir, dumpFile))
	require.NoError(t, err)
	node, err := fixtureNode(dir)
	require.NoError(t, err)
	t.Cleanup(node.Kill)
	ctx, addrs := timeoutContext(t, time.Minute), []string{node.Kafka}
	ready := func() error { return checkServing(ctx, addrs, strings.Count(string(want), "topic ")) }
	for range 2 {
		require.NoError(t, node.Serve(binary))
		require.NoError(t, launch.Await(ctx, launch.Nodes{node}, ready), "%s", node.Output())
		if strings.Contains(string(want), "topic "+compactedTopic+" ") { // releases with compaction also have consumer groups
			require.NoError(t, awaitCompaction(ctx, addrs))
			requireOffsets(t, ctx, addrs, filepath.Join(dir, offsetsFile))
		}
		got, err := dump(ctx, addrs)
		require.NoError(t, err, "%s", node.Output())
		require.Equal(t, withoutUnknownEpochs(string(want), string(want)), withoutUnknownEpochs(string(want), got))
		require.NoError(t, node.Stop())
	}
	require.NoError(t, node.Serve(binary))
	require.NoError(t, launch.Await(ctx, nil, func() error { return checkServing(ctx, addrs, 1) }))
	checkProducerResumes(t, ctx, addrs, filepath.Join(dir, producerFile))
	if beforeTransactions := regexp.MustCompile(`^(c2de41a|52452cd|164e3d2d)-`); beforeTransactions.MatchString(filepath.Base(file)) {
		require.NoError(t, createTopic(ctx, addrs, txnTopic, 1))
		require.Empty(t, committedValues(t, ctx, addrs))
		return
	}
	values := committedValues(t, ctx, addrs)
	require.Contains(t, values, fmt.Sprint("committed-", txnCount-2))
	require.NotContains(t, values, "aborted")
	require.NotContains(t, values, "open")
}

// committedValues fences the open transaction, commits one more record, and returns the values that
// a read_committed consumer gets before it.
func committedValues(t *testing.T, ctx context.Context, addrs []string) (values []string) {
	t.Helper()
	successor, err := newTxnProducer(addrs, openTxnID)
	require.NoError(t, err)
	defer successor.Close()
	require.NoError(t, beginAndProduce(ctx, successor, "last", "last"))
	require.NoError(t, successor.EndTransaction(ctx, kgo.TryCommit))
	cl, err := connect(addrs, kgo.ConsumeTopics(txnTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.NoError(t, err)
	defer cl.Close()
	for {
		fetches := cl.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if string(r.Key) == "last" {
				return values
			}
			values = append(values, string(r.Value))
		}
	}
}

// requireOffsets waits until the coordinator has loaded exactly the offsets that a file lists.
func requireOffsets(t *testing.T, ctx context.Context, addrs []string, file string) {
	t.Helper()
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NotEmpty(t, want)
	require.NoError(t, launch.Await(ctx, nil, func() error {
		got, err := dumpOffsets(ctx, addrs)
		if err == nil && got != string(want) {
			return fmt.Errorf("the committed offsets are\n%swant\n%s", got, want)
		}
		return err
	}))
}

// withoutUnknownEpochs removes the end offset of epoch 1 from each line of got for which want has
// -1. Releases up to 0.1.0 returned -1 for an epoch older than the log's first epoch, whereas Kafka
// returns the log start offset.
func withoutUnknownEpochs(want, got string) string {
	lines := strings.Split(got, "\n")
	for i, line := range strings.Split(want, "\n") {
		if strings.HasSuffix(line, " epoch -1 ends -1 err 0") && i < len(lines) {
			lines[i], _, _ = strings.Cut(lines[i], " epoch ")
		}
	}
	return strings.Join(lines, "\n")
}

// checkProducerResumes checks that the broker has kept the producer's state: it deduplicates the
// last batch, rejects a sequence gap, accepts the next batch, and does not reuse the producer ID.
func checkProducerResumes(t *testing.T, ctx context.Context, addrs []string, file string) {
	t.Helper()
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	var p producer
	require.NoError(t, json.Unmarshal(b, &p))
	offset, err := p.send(ctx, addrs, p.Next-1)
	require.NoError(t, err)
	require.Equal(t, p.Last, offset, "a retry of the last batch must be deduplicated")
	_, err = p.send(ctx, addrs, p.Next+5)
	require.ErrorIs(t, err, kerr.OutOfOrderSequenceNumber)
	offset, err = p.send(ctx, addrs, p.Next)
	require.NoError(t, err)
	require.Equal(t, p.Last+1, offset)
	cl, err := connect(addrs)
	require.NoError(t, err)
	defer cl.Close()
	id, _, err := cl.ProducerID(ctx)
	require.NoError(t, err)
	require.NotEqual(t, p.ID, id, "a new producer gets another id")
}
