package nats_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/targettest"
	"github.com/assay-project/assay/harness/target/nats"
)

func TestCanaryReopensItsStreams(t *testing.T) {
	var streams sync.Map // the response to STREAM.INFO, by name
	info := func(created string) string {
		return fmt.Sprintf(`{"created":%q,"config":{"num_replicas":1},"state":{"last_seq":7},"cluster":{"leader":"a"}}`, created)
	}
	dial := targettest.NewDialer(t, fakeServer(func(subject, reply, _ string) string {
		name := subject[strings.LastIndex(subject, ".")+1:]
		switch response, exists := streams.Load(name); {
		case strings.Contains(subject, "STREAM.CREATE"):
			streams.Store(name, info("Monday"))
		case strings.Contains(subject, "STREAM.DELETE"):
			streams.Delete(name)
		case strings.Contains(subject, "STREAM.INFO") && exists:
			return msgFrame(reply, fmt.Sprint(response))
		case strings.Contains(subject, "STREAM.INFO"):
			return msgFrame(reply, apiErrorJSON(10059))
		}
		return msgFrame(reply, "{}")
	}))
	r, options := target.Remote{Bootstrap: []string{"a:1"}, Topic: "assay-x", Partitions: 4, Dial: dial}, map[string]string{}
	open := func() (*target.Attached, target.Found, error) {
		a, err := nats.Target().Attach(t.Context(), target.Config{Options: options}, r)
		require.NoError(t, err)
		t.Cleanup(a.Close)
		found, err := a.Inspect(t.Context())
		if err == nil {
			err = a.Prepare(t.Context())
		}
		return a, found, err
	}
	first, _, err := open()
	require.NoError(t, err)

	r.Existing, r.SavedTopicID, r.Partitions = true, first.TopicID(), 0
	_, found, err := open()
	require.NoError(t, err)
	require.Equal(t, []int64{7, 7, 7, 7}, found.Ends)
	r.Partitions = 2
	a, found, err := open()
	require.NoError(t, err)
	require.Len(t, found.Ends, 2)
	require.Equal(t, r.SavedTopicID, a.TopicID(), "the unused streams still have messages to check")

	r.Partitions = 5
	_, _, err = open()
	require.ErrorContains(t, err, "fewer than 5 streams")
	r.Partitions, options["num_replicas"] = 0, "3"
	_, _, err = open()
	require.ErrorContains(t, err, "num_replicas=1 instead of 3")
	clear(options)

	streams.Store("assay-x-3", info("Tuesday"))
	a, _, err = open()
	require.NoError(t, err)
	require.NotEqual(t, r.SavedTopicID, a.TopicID())

	streams.Delete("assay-x-0")
	_, _, err = open()
	require.Equal(t, target.MissingPartitionsError{0}, err)
	streams.Store("assay-x-1", `{"cluster":{}}`)
	_, _, err = open()
	require.ErrorIs(t, err, target.ErrUnavailable, "a stream without a leader may be intact")

	remover, err := nats.Target().Attach(t.Context(), target.Config{}, r)
	require.NoError(t, err)
	require.NoError(t, remover.Remove(t.Context()))
	_, _, err = open()
	require.Equal(t, target.ErrNoTopic, err, "the streams after a missing one are removed too")
}
