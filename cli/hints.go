package cli

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/assay-project/assay/internal/text"
	"github.com/assay-project/assay/internal/usage"
)

// This file adds to an error what the user probably meant.

// choice finds the bad name and the valid names in an error that is not a usage.NameError, such as
// one from an extension: `unknown mode "isrr" (want dledger or isr)`.
var choice = regexp.MustCompile(`"([^"]+)"[^"]*\(want (?:one of )?([\w.:/@-]+(?:(?:, | or )[\w.:/@-]+)*)[),;]`)

// hinted adds to a command's error what the user probably meant.
func hinted(cmd *cobra.Command, err error) error {
	name, among := badName(cmd, err)
	if way := wayOf(name, among); way != "" {
		return fmt.Errorf("%w; %s", err, way)
	}
	if near := nearest(name, among); len(near) > 0 {
		return fmt.Errorf("%w; did you mean %s?", err, text.Or(near))
	}
	return err
}

// badName returns the name that an error is about, and the names that there are.
func badName(cmd *cobra.Command, err error) (name string, among []string) {
	if m, ok := errors.AsType[*usage.NameError](err); ok {
		return m.Name, m.Valid
	}
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		for _, c := range cmd.Commands() {
			if !c.Hidden {
				among = append(among, c.Name())
			}
		}
		return args[0], among
	}
	if flag, ok := errors.AsType[*pflag.NotExistError](err); ok {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				among = append(among, "--"+f.Name)
			}
		})
		if short := flag.GetSpecifiedShortnames(); short != "" { // one dash for two
			return "-" + short, among
		}
		return "--" + flag.GetSpecifiedName(), among
	}
	if m := choice.FindStringSubmatch(oneLine(err)); m != nil {
		return m[1], strings.Split(strings.ReplaceAll(m[2], " or ", ", "), ", ")
	}
	return "", nil
}

// wayOf says which mode of the reference broker stands for a real system or a protocol.
func wayOf(name string, among []string) string {
	if !slices.Contains(among, "isr") || !slices.Contains(among, "dledger") {
		return ""
	}
	return map[string]string{
		"kafka":    "use --mode isr for Kafka-style replication, or --target kafka for Kafka itself",
		"rocketmq": "use --mode master-slave or dledger for RocketMQ-style replication, or --target rocketmq for RocketMQ itself",
		"raft":     "use --mode dledger for Raft",
	}[strings.ToLower(name)]
}

// nearest returns up to three names that differ least from a word, if they differ little. A name of
// which the word is a part counts as two slips away.
func nearest(word string, among []string) (near []string) {
	const most, longest = 3, 80
	if word == "" || len(word) > longest || slices.Contains(among, word) {
		return nil
	}
	word = strings.ToLower(word)
	letters := len(strings.TrimLeft(word, "-"))
	least := min((letters+1)/3, 3)
	for _, name := range among {
		d := slips(word, strings.ToLower(name))
		if letters >= 3 && strings.Contains(name, strings.TrimLeft(word, "-")) {
			d = min(d, 2, letters/3)
		}
		if d < least {
			least, near = d, nil
		}
		if d == least && len(near) < most && !slices.Contains(near, name) {
			near = append(near, name)
		}
	}
	return near
}

// slips counts the letters to add, drop, change or swap with a neighbour so that a becomes b: the
// optimal string alignment distance.
func slips(a, b string) int {
	d := make([][]int, len(a)+1)
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for j := range d[i] {
			switch {
			case i == 0 || j == 0:
				d[i][j] = i + j
			case a[i-1] == b[j-1]:
				d[i][j] = d[i-1][j-1]
			default:
				d[i][j] = 1 + min(d[i-1][j], d[i][j-1], d[i-1][j-1])
			}
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d[i][j] = min(d[i][j], d[i-2][j-2]+1)
			}
		}
	}
	return d[len(a)][len(b)]
}
