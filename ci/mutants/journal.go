package main

import (
	"crypto/sha256"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/assay-project/assay/experiment/series"
)

// journal saves the outcome of each simulated run, so that an interrupted invocation can continue.
// An outcome is reused only for the same binary, mutant, arguments and fault plan. A nil journal
// saves nothing. It is safe for concurrent use.
type journal struct {
	dir     string
	digests memo[[sha256.Size]byte] // by file name
}

// file returns the name of the file for a run's outcome.
func (j *journal) file(b *builtMutant, args []string) (string, error) {
	inputs := []string{b.binary}
	for _, arg := range args {
		if info, err := os.Stat(arg); err == nil && info.Mode().IsRegular() {
			inputs = append(inputs, arg)
		}
	}
	key := fmt.Appendf(nil, "%q", args)
	for _, input := range inputs {
		digest, err := j.digests.get(input, func() ([sha256.Size]byte, error) {
			content, err := os.ReadFile(input)
			return sha256.Sum256(content), err
		})
		if err != nil {
			return "", err
		}
		key = append(key, digest[:]...)
	}
	return filepath.Join(j.dir, b.ID, fmt.Sprintf("%x.json", sha256.Sum256(key))), nil
}

// load returns the saved outcome of a run. A damaged file counts as missing.
func (j *journal) load(b *builtMutant, args []string) (o outcome, ok bool) {
	if j == nil {
		return o, false
	}
	file, err := j.file(b, args)
	if err == nil {
		err = series.ReadJSON(file, &o)
	}
	return o, err == nil && o.Seconds > 0
}

// save records an outcome. A failure only causes the run to be repeated.
func (j *journal) save(b *builtMutant, args []string, o outcome) {
	if j == nil {
		return
	}
	file, err := j.file(b, args)
	if err == nil {
		err = series.WriteJSON(file, o)
	}
	if err != nil {
		log.Printf("the outcome of %s with seed %d is not saved: %v", b.ID, o.Seed, err)
	}
}
