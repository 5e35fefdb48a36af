package main

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/process/launch"
)

// A fixture is an archive of one node's files as a release wrote them, which later versions must be
// able to read. Besides n1.yaml and the data directory n1, it has these files.
const (
	dumpFile     = "dump"     // a summary of the topics and records that clients can read
	offsetsFile  = "offsets"  // committed consumer offsets; absent in releases without consumer groups
	producerFile = "pid.json" // the state of an idempotent producer
)

// variant is one way in which a mode's fixture is written.
type variant struct {
	suffix    string // of the archive's name
	options   string // YAML
	cleanStop bool   // otherwise, the node is killed
}

// variants lists the fixtures of each mode. Small segments give a log with several segments, of
// which retention has deleted some. The other fixtures test an upgrade that changes a default.
var variants = [...]variant{
	{options: `segment.bytes: "8192", retention.bytes: "30000"`},
	{suffix: "-defaults-killed"},
	{suffix: "-defaults-stopped", cleanStop: true},
}

// keepOffsets is the one option of every fixture, whose committed offsets would otherwise expire.
const keepOffsets = `offsets.retention.minutes: "52560000"`

// makeFixture starts one node in dir, writes the fixture data, and stops or kills the node.
func makeFixture(ctx context.Context, binary, dir, mode string, v variant) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	config := fmt.Sprintf("cluster: kept\nmode: %s\noptions: {%s, %s}", mode, keepOffsets, v.options)
	nodes, err := launch.Configure(dir, 1, config)
	if err != nil {
		return err
	}
	node := nodes[0]
	defer node.Kill()
	if err := node.Serve(binary); err != nil {
		return err
	}
	if err := fillFixture(ctx, []string{node.Kafka}); err != nil {
		return fmt.Errorf("%w; the node's output:\n%s", err, node.Output())
	}
	if err := initProducer(ctx, []string{node.Kafka}, filepath.Join(dir, producerFile)); err != nil {
		return err
	}
	contents, err := awaitStableDump(ctx, []string{node.Kafka})
	if err != nil {
		return err
	}
	committed, err := dumpOffsets(ctx, []string{node.Kafka})
	if err != nil {
		return err
	}
	if v.cleanStop {
		err = node.Stop()
	}
	node.Kill()
	return errors.Join(
		err,
		os.WriteFile(filepath.Join(dir, dumpFile), []byte(contents), 0o644),
		os.WriteFile(filepath.Join(dir, offsetsFile), []byte(committed), 0o644),
	)
}

// awaitStableDump returns the dump once it has been unchanged for several seconds, because
// retention runs in the background.
func awaitStableDump(ctx context.Context, addrs []string) (string, error) {
	const stableFor = 6 * time.Second
	previous, since := "", time.Now()
	for time.Since(since) < stableFor {
		current, err := dump(ctx, addrs)
		if err != nil {
			return "", err
		}
		if current != previous {
			previous, since = current, time.Now()
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(stableFor / 10):
		}
	}
	return previous, nil
}

// fillFixture writes the contents of a fixture. Compacted data comes first, so that retention
// removes the segments that held it. The second group's offsets stay in the active segment.
func fillFixture(ctx context.Context, addrs []string) error {
	if err := fillCompacted(ctx, addrs); err != nil {
		return err
	}
	if err := fillTransactions(ctx, addrs); err != nil {
		return err
	}
	if err := commitOffsets(ctx, addrs, "early", compactedTopic); err != nil {
		return err
	}
	if err := fillTopics(ctx, addrs); err != nil {
		return err
	}
	return commitOffsets(ctx, addrs, "late", "plain")
}

// fillTopics creates topics with different partition counts, and produces to them with different
// codecs. It then deletes one topic.
func fillTopics(ctx context.Context, addrs []string) error {
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	random := rand.New(rand.NewPCG(1, 2))
	for i, topic := range []string{"plain", "gz", "snap", "lz", "zs", "deleted"} {
		if err := createTopic(ctx, addrs, topic, int32(1+i)); err != nil {
			return err
		}
		opts := []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codecs[i%len(codecs)])}
		if i%2 == 0 {
			opts = append(opts, kgo.DisableIdempotentWrite())
		}
		cl, err := connect(addrs, opts...)
		if err != nil {
			return err
		}
		messages := 40
		if i == 0 {
			messages = 350 // in isr mode, the retention limit applies per partition
		}
		for k := range messages {
			if err = cl.ProduceSync(ctx, sampleRecord(random, k)).FirstErr(); err != nil {
				break
			}
		}
		if topic == "deleted" && err == nil {
			_, err = kadm.NewClient(cl).DeleteTopic(ctx, topic)
		}
		cl.Close()
		if err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	return nil
}

// sampleRecord returns the k-th record of a topic. Some records have a null value, an empty value,
// headers or an old timestamp.
func sampleRecord(random *rand.Rand, k int) *kgo.Record {
	r := &kgo.Record{Key: []byte(strconv.Itoa(k)), Value: make([]byte, random.IntN(300))}
	for i := range r.Value {
		r.Value[i] = byte('a' + random.IntN(4))
	}
	switch k % 13 {
	case 0:
		r.Value = nil
	case 1:
		r.Value = []byte{}
	case 2:
		r.Headers = []kgo.RecordHeader{{Key: "h", Value: []byte{1, 2, byte(k)}}, {Key: "none"}}
	case 3:
		r.Timestamp = time.UnixMilli(1_500_000_000_000 + int64(k))
	}
	return r
}

// createTopic creates a topic, and retries until the cluster is ready.
func createTopic(ctx context.Context, addrs []string, topic string, partitions int32) error {
	return createTopicWithConfig(ctx, addrs, topic, partitions, nil)
}

// createTopicWithConfig is like createTopic, with topic settings.
func createTopicWithConfig(ctx context.Context, addrs []string, topic string, partitions int32, settings map[string]*string) error {
	cl, err := connect(addrs)
	if err != nil {
		return err
	}
	defer cl.Close()
	return launch.Await(ctx, nil, func() error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		r, err := kadm.NewClient(cl).CreateTopic(ctx, partitions, -1, settings, topic)
		if errors.Is(errors.Join(err, r.Err), kerr.TopicAlreadyExists) { // the response to an earlier attempt was lost
			return nil
		}
		return errors.Join(err, r.Err)
	})
}

// initProducer writes the first messages of an idempotent producer, and saves the producer's state
// to file.
func initProducer(ctx context.Context, addrs []string, file string) error {
	if err := createTopic(ctx, addrs, producerTopic, 1); err != nil {
		return err
	}
	cl, err := connect(addrs)
	if err != nil {
		return err
	}
	defer cl.Close()
	var p producer
	if p.ID, p.Epoch, err = cl.ProducerID(ctx); err != nil {
		return err
	}
	for ; p.Next < 8; p.Next++ {
		if p.Last, err = p.send(ctx, addrs, p.Next); err != nil {
			return err
		}
	}
	b, err := json.Marshal(p)
	return errors.Join(err, os.WriteFile(file, b, 0o644))
}

// writeArchive writes the files under dir to a tar.gz file, omitting owners, timestamps and
// absolute paths.
func writeArchive(dir, file string) (err error) {
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	zipped, _ := gzip.NewWriterLevel(out, gzip.BestCompression) // fails only for an invalid level
	archive := tar.NewWriter(zipped)
	err = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		header := &tar.Header{Name: filepath.ToSlash(name), Mode: 0o644, Size: int64(len(b))}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		_, err = archive.Write(b)
		return err
	})
	return errors.Join(err, archive.Close(), zipped.Close())
}
