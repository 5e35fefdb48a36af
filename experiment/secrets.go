// Where a run's secrets are hidden, revealed and masked; see package secret. A Resolved has only
// placeholders, and so has everything that is derived from it.

package experiment

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/files/privatedir"
	"github.com/assay-project/assay/internal/output/secret"
)

// hideOptions returns a copy of options with placeholders for their secrets. An option with a fixed
// list of values has none, whatever its name, and the guarantee may depend on it.
func (c Catalog) hideOptions(options map[string]string) map[string]string {
	hidden := maps.Clone(options)
	for _, name := range slices.Sorted(maps.Keys(options)) {
		isChoice := func(o harness.Option) bool { return o.Name == name && slices.Contains(o.Values, options[name]) }
		if !secret.IsName(name) || !slices.ContainsFunc(c.Options(), isChoice) {
			hidden[name] = c.secrets.HideOption(name, options[name])
		}
	}
	return hidden
}

// revealOptions returns a copy of options with the values of their placeholders.
func (c Catalog) revealOptions(options map[string]string) map[string]string {
	revealed := maps.Clone(options)
	for name, value := range options {
		revealed[name] = c.secrets.Expand(value)
	}
	return revealed
}

// hideEffectiveOptions hides the secrets that the options got from defaults, or back from the target.
func (p *Prepared) hideEffectiveOptions() {
	for name, given := range p.Options {
		if value, isInEffect := p.options[name]; isInEffect && value == p.catalog.secrets.Expand(given) {
			p.options[name] = given
		}
	}
	p.options = p.catalog.hideOptions(p.options)
}

// requireSecrets returns an error if the value of a placeholder is unknown, as in a rerun.
func (r *Resolved) requireSecrets() (err error) {
	for _, name := range slices.Sorted(maps.Keys(r.Options)) {
		err = cmp.Or(err, r.catalog.secrets.Require("--set "+name, r.Options[name]))
	}
	if r.TargetFile != nil {
		err = cmp.Or(err, r.catalog.secrets.Require("the target file", string(r.TargetFile.Text)))
	}
	return err
}

// knownSecrets returns the secrets that the nodes, clients and commands of a run may repeat. A simulation
// ignores the environment, on which its recording must not depend.
func (p *Prepared) knownSecrets() *secret.Set {
	known := p.catalog.secrets.Clone()
	if p.env.Virtual {
		return known
	}
	known.LearnEnvironment()
	known.LearnFile(p.Remote.ClientConfig)
	if compose := p.Remote.project; compose != nil {
		known.AddExact(compose.Credentials()...)
	}
	return known
}

// logFiles lists the files of a run that have text from other programs, except for the history.
func (r *Recording) logFiles() []string {
	files := slices.DeleteFunc(secret.FilesIn(r.Dir.NodesDir()), func(path string) bool { return filepath.Ext(path) == ".times" })
	return append(files, r.Dir.Path(HarnessLog), r.Dir.Path("environment.log"), r.Dir.Path(panicFile))
}

// recordPrivately is record, but leaves no known secret in the logs or the outcome, and no file that
// other users can read.
func (r *Recording) recordPrivately(ctx context.Context) Outcome {
	r.secrets = r.knownSecrets()
	stopMasking := r.secrets.MaskLogs(r.logFiles)
	out := r.record(ctx)
	if err := errors.Join(stopMasking(), privatedir.Restrict(r.Dir.Dir())); err != nil {
		r.warnings = append(r.warnings, "the verdict is unaffected, but the logs may have secrets: "+judge.OneLine(err))
	}
	r.warnings = mapSlice(r.warnings, r.secrets.Mask)
	out.Err, out.Leftover = r.secrets.MaskError(out.Err), r.secrets.Mask(out.Leftover)
	return out
}

// hiddenCommand returns the command line for the manifest. A placeholder there names no variable that a
// rerun needs, so the catalog does not learn it.
func (r *Recording) hiddenCommand() []string {
	return r.catalog.secrets.Clone().HideWords(r.hooks.Command)
}
