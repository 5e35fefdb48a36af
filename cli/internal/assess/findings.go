// This file selects the built-in findings that affect the configurations of Contract.

package assess

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/files/yamlfile"
	"github.com/assay-project/assay/internal/trends/semver"
)

// KnownFinding is a bug or risky setting that `assay findings` lists, and that may affect a
// configuration.
type KnownFinding struct {
	Name   string `json:"name"`
	Title  string `json:"title"`
	Source string `json:"source,omitempty"` // the URL of the original report
	// Since is the first affected version, and FixedIn the first version with the fix. Each is empty
	// if it is unknown.
	Since   string `json:"since,omitempty"`
	FixedIn string `json:"fixed_in,omitempty"`
	Needs   string `json:"needs,omitempty"` // a further condition, which settings do not show
	// Scenarios are the failure scenarios in which it loses more than the guarantee allows.
	Scenarios []string `json:"scenarios,omitempty"`
}

// affected is the "affects" section of a finding's file.
type affected struct {
	Since, Before string
	MinNodes      int `yaml:"min_nodes"`
	MaxNodes      int `yaml:"max_nodes"`
	// All options in Set must have the given values, and none in Unless. The key "mode" is the mode.
	Set, Unless map[string]string
	Hazard      string // a hazard of transactions that must not be prevented
	Scenarios   []string
	Needs       string
}

type findingFile struct {
	Title, Source string
	Affects       *affected
	Others        map[string]any `yaml:",inline"`
}

// matchFindings returns the findings that affect one of the candidates. If a candidate's version is
// assumed, it records that the version protects the scenarios that other versions' findings break.
func matchFindings(files fs.FS, all []*candidate, transactions *target.Transactions) (matched []KnownFinding, _ error) {
	entries, err := fs.Glob(files, "*.yaml")
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		name := strings.TrimSuffix(entry, ".yaml")
		if system, _, _ := strings.Cut(name, "-"); system != all[0].resolved.TargetDef().Name {
			continue
		}
		f, err := readFindingFile(files, entry)
		if err != nil {
			return nil, fmt.Errorf("finding %s: %w", name, err)
		}
		if a := f.Affects; a != nil && a.matchesTransactions(transactions) && a.matchCandidates(all) {
			matched = append(matched, KnownFinding{
				Name: name, Title: f.Title, Source: f.Source, Since: a.Since, FixedIn: a.Before, Needs: a.Needs, Scenarios: a.Scenarios,
			})
		}
	}
	return matched, nil
}

func readFindingFile(files fs.FS, name string) (findingFile, error) {
	text, err := fs.ReadFile(files, name)
	if err != nil {
		return findingFile{}, err
	}
	return yamlfile.Decode[findingFile](string(text))
}

func (a *affected) matchesTransactions(t *target.Transactions) bool {
	return a.Hazard == "" || t != nil && slices.ContainsFunc(t.Hazards, func(h target.Hazard) bool {
		return h.Name == a.Hazard && h.Result != "prevented"
	})
}

func (a *affected) matchCandidates(all []*candidate) (matched bool) {
	for _, cand := range all {
		if !a.matchesSettings(cand) {
			continue
		}
		if a.matchesVersion(cand.optionValue(target.OptVersion)) {
			matched = true
		} else if version := cand.assumedSetting(target.OptVersion); version != nil {
			version.Protects = slices.Concat(version.Protects, a.Scenarios)
		}
	}
	return matched
}

// matchesVersion counts a version without a release number, such as a branch, as the newest.
func (a *affected) matchesVersion(version string) bool {
	introduced := a.Since == "" || !semver.Before(version, a.Since)
	return introduced && (a.Before == "" || semver.Before(version, a.Before))
}

// matchesSettings does not rely on an assumed number of replicas.
func (a *affected) matchesSettings(cand *candidate) bool {
	for option, value := range a.Set {
		if cand.optionValue(option) != value {
			return false
		}
	}
	for option, value := range a.Unless {
		if cand.optionValue(option) == value {
			return false
		}
	}
	nodes := cand.resolved.Nodes
	return cand.assumedSetting(target.OptNodes) != nil || nodes >= a.MinNodes && nodes <= cmp.Or(a.MaxNodes, nodes)
}

// optionValue returns the value that the user's system has. It differs from the evaluated one for a
// version that assay cannot run.
func (cand *candidate) optionValue(option string) string {
	if option == "mode" {
		return cand.resolved.TargetConfig().Mode
	}
	if i := slices.IndexFunc(cand.Deciding, func(s target.Setting) bool { return s.Option == option }); i >= 0 {
		return cand.Deciding[i].Value
	}
	return cand.resolved.EffectiveOptions()[option]
}

// assumedSetting returns the setting of an option if it is an assumption, and otherwise nil.
func (cand *candidate) assumedSetting(option string) *target.Setting {
	for i, s := range cand.Deciding {
		if s.Option == option && s.Source == target.Assumed {
			return &cand.Deciding[i]
		}
	}
	return nil
}
