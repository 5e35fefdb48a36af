// Package reprocmd builds the command that reproduces a failed test.
package reprocmd

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/assay-project/assay/internal/output/secret"
	"github.com/assay-project/assay/internal/output/text"
)

// SeedEnv is the environment variable that sets a test's seed.
const SeedEnv = "ASSAY_SEED"

// Seed returns the seed from SeedEnv. If that is unset, it returns a random seed that is short
// enough to type.
func Seed() (uint64, error) {
	text := os.Getenv(SeedEnv)
	if text == "" {
		return 1 + rand.Uint64N(math.MaxUint32), nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s=%q (want a whole number from 0 to 2^64-1)", SeedEnv, text)
	}
	return n, nil
}

// Pattern returns the -run pattern that selects only this test.
func Pattern(t testing.TB) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
}

// Command returns the shell command that runs only this test, with the given seed.
func Command(t testing.TB, seed uint64) string {
	return fmt.Sprintf("%s=%d go test %s", SeedEnv, seed, Flags(t))
}

// Flags returns the `go test` arguments that run only this test, from anywhere in its module.
func Flags(t testing.TB) string {
	flags, pkg := "-run "+text.ShellWord(Pattern(t)), "."
	if _, ok := t.(*testing.B); ok {
		flags = "-run '^$' -bench " + text.ShellWord(Pattern(t))
	}
	if build, ok := debug.ReadBuildInfo(); ok {
		if path, ok := strings.CutSuffix(build.Path, ".test"); ok && path != "command-line-arguments" {
			pkg = path
		}
		for _, s := range build.Settings {
			switch s.Key {
			case "-race":
				flags += " -race"
			case "-tags":
				flags += " -tags " + text.ShellWord(s.Value)
			}
		}
	}
	flags += inheritedFlags(flag.CommandLine) + " -count=1 " + pkg
	if own := OwnArgs(); len(own) > 0 {
		flags += " -args"
		for _, arg := range new(secret.Set).HideWords(own) {
			flags += " " + secret.ShellWord(arg)
		}
	}
	return flags
}

// inheritedFlags returns the flags of package testing that a rerun needs too: -short, and a
// -timeout that is longer than the default.
func inheritedFlags(set *flag.FlagSet) (flags string) {
	const defaultTimeout = 10 * time.Minute
	set.Visit(func(f *flag.Flag) {
		switch f.Name {
		case "test.short":
			if f.Value.String() == "true" {
				flags += " -short"
			}
		case "test.timeout":
			if limit, _ := time.ParseDuration(f.Value.String()); limit == 0 || limit > defaultTimeout {
				flags += " -timeout " + limit.String()
			}
		}
	})
	return flags
}

// OwnArgs returns the test binary's arguments, without the flags of package testing.
func OwnArgs() []string { return withoutTestFlags(flag.CommandLine, os.Args[1:]) }

func withoutTestFlags(set *flag.FlagSet, args []string) (own []string) {
	for i := 0; i < len(args); i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		f := set.Lookup(name)
		if f == nil || !strings.HasPrefix(args[i], "-") || !strings.HasPrefix(name, "test.") {
			own = append(own, args[i])
			continue
		}
		if _, isBool := f.Value.(interface{ IsBoolFlag() bool }); !isBool && !hasValue {
			i++ // skip its value
		}
	}
	return own
}
