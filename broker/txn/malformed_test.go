package txn_test

import (
	"io"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/txn"
)

// randomize sets the exported fields of a request to boundary values.
func randomize(v reflect.Value, r *rand.Rand) {
	switch {
	case !v.CanSet():
	case v.CanInt():
		v.SetInt([]int64{0, 0, 1, -1, -2, math.MaxInt16, math.MaxInt32, math.MinInt64}[r.IntN(8)])
	case v.Kind() == reflect.Bool:
		v.SetBool(r.IntN(2) == 0)
	case v.Kind() == reflect.String:
		v.SetString([]string{"t", "t", "", "(\xff", txn.Topic, replication.GroupsTopic}[r.IntN(6)])
	case v.Kind() == reflect.Pointer && r.IntN(4) > 0:
		v.Set(reflect.New(v.Type().Elem()))
		randomize(v.Elem(), r)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), r.IntN(3), 2))
		for i := range v.Len() {
			randomize(v.Index(i), r)
		}
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			randomize(v.Field(i), r)
		}
	}
}

// Requests with boundary values get a response, and leave state that loads after a restart.
func TestBoundaryValues(t *testing.T) {
	keys := []kmsg.Key{
		kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn,
		kmsg.WriteTxnMarkers, kmsg.DescribeTransactions, kmsg.ListTransactions, kmsg.DescribeProducers,
	}
	versions := []int{5, 3, 4, 6, 5, 2, 0, 2, 0}
	for _, mode := range []string{dledger, "isr"} {
		withCluster(t, 1, mode+" transaction.partition.verification.enable=false offsets.topic.num.partitions=1", func(c *cluster) {
			c.expect(c.Session("t", true), "init; send: at 0; offset 1: ok")
			r := rand.New(rand.NewPCG(1, 1))
			for i := range 100 * len(keys) {
				req := keys[i%len(keys)].Request()
				randomize(reflect.ValueOf(req).Elem(), r)
				req.SetVersion(int16(r.IntN(versions[i%len(keys)] + 1)))
				conn, err := c.Dial(c.Context(), "tcp", c.Seeds[0])
				require.NoError(c, err)
				require.NoError(c, conn.SetDeadline(time.Now().Add(time.Minute)))
				_, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
				require.NoError(c, err)
				_, err = io.ReadFull(conn, make([]byte, 4))
				require.NoError(c, err, "%#v", req)
				require.NoError(c, conn.Close())
			}
			c.stop()
			c.start()
			c.expect(c.Session("next", true), "init; send: at 0; offset 7: ok; commit: epoch 1; visible: [1]; settle; committed: 7")
		})
	}
}
