package register_test

import (
	"bytes"
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
	"github.com/assay-project/assay/workloads/register"
)

func liveHeapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// heapSampler is a context that measures the live heap while a checker polls it.
type heapSampler struct {
	context.Context
	polls, peak atomic.Int64
}

func (s *heapSampler) Err() error {
	if s.polls.Add(1)%200 == 0 {
		s.peak.Store(max(s.peak.Load(), liveHeapBytes()))
	}
	return s.Context.Err()
}

func packedRegisters(t *testing.T, registers, writesEach int64) *recorded.Run {
	h := histtest.New()
	for value := range registers * writesEach {
		h.Put(1, 1+value/writesEach, 1+value).Done()
	}
	h.At(time.Hour).Recovered("")
	for key := range registers {
		h.Get(99, 1+key).Got((1 + key) * writesEach)
	}
	var file []byte
	for op := range h.History().Ops() {
		file = append(histories.AppendOp(file, op), '\n')
	}
	run, _, err := recorded.ReadPacked(bytes.NewReader(file))
	require.NoError(t, err)
	return run
}

// An unpacked operation takes more than 600 bytes.
func TestCheckUnpacksOneRegisterAtATime(t *testing.T) {
	const registers, writesEach, maxBytesPerOp = 1000, 20, 100
	run := packedRegisters(t, registers, writesEach)
	before, sampler := liveHeapBytes(), &heapSampler{Context: t.Context()}
	res := register.Judging(contract.Terms{LinearReads: true}).Checkers[0].Check(sampler, run)
	require.Equal(t, checker.Valid, res.Verdict, res.Reason)
	require.Positive(t, sampler.peak.Load())
	require.Less(t, sampler.peak.Load()-before, int64(registers*writesEach*maxBytesPerOp))
}
