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

	"github.com/assay-project/assay/internal/launch"
)

// What a fixture has beside n1.yaml and the data in n1.
const (
	dumpFile     = "dump"     // see dump
	offsetsFile  = "offsets"  // see dumpOffsets; absent in releases without consumer groups
	producerFile = "pid.json" // a producer
)

// makeFixture fills one node in dir, and kills it. Its segments are small, so there are several,
// and retention has removed some.
func makeFixture(ctx context.Context, binary, dir, mode string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	const options = `options: {segment.bytes: "8192", retention.bytes: "30000", offsets.retention.minutes: "52560000"}`
	nodes, err := launch.Configure(dir, 1, fmt.Sprintf("cluster: kept\nmode: %s\n%s", mode, options))
	if err != nil {
		return err
	}
	s := nodes[0]
	defer s.Kill()
	if err := s.Serve(binary); err != nil {
		return err
	}
	if err := fill(ctx, []string{s.Kafka}); err != nil {
		return fmt.Errorf("%w; the node's output:\n%s", err, s.Output())
	}
	if err := beginProducer(ctx, []string{s.Kafka}, filepath.Join(dir, producerFile)); err != nil {
		return err
	}
	seen, err := settled(ctx, []string{s.Kafka})
	if err != nil {
		return err
	}
	committed, err := dumpOffsets(ctx, []string{s.Kafka})
	if err != nil {
		return err
	}
	s.Kill()
	return errors.Join(
		os.WriteFile(filepath.Join(dir, dumpFile), []byte(seen), 0o644),
		os.WriteFile(filepath.Join(dir, offsetsFile), []byte(committed), 0o644),
	)
}

// settled returns the dump once it has been the same for some seconds: retention works in the
// background.
func settled(ctx context.Context, addrs []string) (string, error) {
	const long = 6 * time.Second
	before, since := "", time.Now()
	for time.Since(since) < long {
		now, err := dump(ctx, addrs)
		if err != nil {
			return "", err
		}
		if now != before {
			before, since = now, time.Now()
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(long / 10):
		}
	}
	return before, nil
}

// fill writes the contents of a fixture. Compacted data comes first, so that retention removes the
// segments that held it. The second group's offsets stay in the active segment.
func fill(ctx context.Context, addrs []string) error {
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

// fillTopics creates topics with different numbers of partitions, and writes to each with another codec.
// One topic is deleted again.
func fillTopics(ctx context.Context, addrs []string) error {
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	random := rand.New(rand.NewPCG(1, 2))
	for i, topic := range []string{"plain", "gz", "snap", "lz", "zs", "deleted"} {
		if err := create(ctx, addrs, topic, int32(1+i)); err != nil {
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
			messages = 350 // in mode isr, retention counts for each partition alone
		}
		for k := range messages {
			if err = cl.ProduceSync(ctx, record(random, k)).FirstErr(); err != nil {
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

// record returns the k-th message of a topic: some have no value, an empty one, headers, or an old
// time.
func record(random *rand.Rand, k int) *kgo.Record {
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

// create creates a topic as soon as the cluster can.
func create(ctx context.Context, addrs []string, topic string, partitions int32) error {
	return createWith(ctx, addrs, topic, partitions, nil)
}

// createWith is create with topic settings.
func createWith(ctx context.Context, addrs []string, topic string, partitions int32, settings map[string]*string) error {
	cl, err := connect(addrs)
	if err != nil {
		return err
	}
	defer cl.Close()
	return launch.Await(ctx, nil, func() error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		r, err := kadm.NewClient(cl).CreateTopic(ctx, partitions, -1, settings, topic)
		if errors.Is(errors.Join(err, r.Err), kerr.TopicAlreadyExists) { // an answer was lost
			return nil
		}
		return errors.Join(err, r.Err)
	})
}

// beginProducer writes the first messages of an idempotent producer, and keeps its state.
func beginProducer(ctx context.Context, addrs []string, file string) error {
	if err := create(ctx, addrs, producerTopic, 1); err != nil {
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

// pack writes the files below dir into an archive, without anything that tells where and by whom it
// was made.
func pack(dir, file string) (err error) {
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	zipped, _ := gzip.NewWriterLevel(out, gzip.BestCompression) // the level is a valid one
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
		head := &tar.Header{Name: filepath.ToSlash(name), Mode: 0o644, Size: int64(len(b))}
		if err := archive.WriteHeader(head); err != nil {
			return err
		}
		_, err = archive.Write(b)
		return err
	})
	return errors.Join(err, archive.Close(), zipped.Close())
}
