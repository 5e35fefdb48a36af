// Package derive turns scopes (the parsed configuration of one server, topic or client each) into
// target.Settings. It records the source of each value, and marks as assumed every value that the
// files do not establish.
package derive

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/cli/internal/assess/configfile"
	"github.com/assay-project/assay/harness/target"
)

// Rule describes how to read a setting that affects durability.
type Rule struct {
	Key           string
	Option        string   // the option that overrides it, or target.OptNodes; may be empty
	Default       string   // the vendor's default
	AllowedValues []string // nil means any positive number
	CaseSensitive bool     // the server ignores a value in the wrong case
	Capped        bool     // the value is limited to the number of replicas
	// Plausible are the values to try if the setting is uncertain, weakest first.
	Plausible []string
}

// MarkAssumed marks a setting as an assumption. The hint gives the reason and names the flag that
// sets the value explicitly.
func (r Rule) MarkAssumed(s *target.Setting, reason string) {
	s.Source, s.Hint, s.Alternatives = target.Assumed, reason, nil
	switch r.Option {
	case "":
	case target.OptNodes:
		s.Hint += "; state it with --nodes N"
		for _, value := range r.Plausible {
			s.Alternatives = append(s.Alternatives, target.Config{Nodes: ParseCount(value)})
		}
	default:
		s.Hint += "; state it with --set " + r.Option + "=VALUE"
		for _, value := range r.Plausible {
			s.Alternatives = append(s.Alternatives, target.Config{Options: map[string]string{r.Option: value}})
		}
	}
}

// ParseCount parses a replica count that has already been validated.
func ParseCount(value string) int {
	n, _ := strconv.ParseInt(value, 10, 16) // saturates
	return int(n)
}

// Builder collects the settings of one configuration.
type Builder struct {
	target.Settings
	Err error // the first invalid value
}

// New returns a Builder for the configuration with the given name.
func New(name string) *Builder {
	return &Builder{Settings: target.Settings{
		Name: name, Config: target.Config{Options: map[string]string{}}, Exposed: map[string]string{},
	}}
}

// Notef adds a note.
func (b *Builder) Notef(format string, args ...any) {
	b.Notes = append(b.Notes, fmt.Sprintf(format, args...))
}

// Read returns a setting of a scope, or its default. A scope without a position is a placeholder
// for a file that the user did not provide.
func (b *Builder) Read(r Rule, scope *configfile.Scope) target.Setting {
	s := target.Setting{Name: r.Key, Value: r.Default, Source: target.FromDefault, Option: r.Option, Capped: r.Capped}
	value, set := scope.Values[r.Key]
	s.File, s.Line = value.At.File, value.At.Line
	if value.Unresolved != "" && r.Plausible != nil {
		s.Value = r.Plausible[0]
		r.MarkAssumed(&s, fmt.Sprintf("the placeholder %s has no value, so the weakest is used", value.Unresolved))
		return s
	}
	reader := scope.Reader()
	b.Notes = append(b.Notes, reader.IgnoredSettingNotes(r.Key)...)
	switch {
	case !set:
	case r.AllowedValues == nil:
		s.Value = strconv.FormatInt(reader.PositiveInt(r.Key, 1), 10)
	case r.CaseSensitive:
		s.Value = reader.CaseSensitiveEnum(r.Key, r.AllowedValues...)
	default:
		s.Value = reader.Enum(r.Key, r.AllowedValues...)
	}
	b.Err = cmp.Or(b.Err, reader.Err())
	switch {
	case !IsFromFile(scope):
		r.MarkAssumed(&s, fmt.Sprintf("the %s's file was not given", scope.Kind))
	case value.Assumed != "":
		r.MarkAssumed(&s, "the environment may override the placeholder "+value.Assumed)
	case value.Caveat != "":
		r.MarkAssumed(&s, value.Caveat)
	case !set && scope.UnsetCaveat(r.Key) != "":
		r.MarkAssumed(&s, scope.UnsetCaveat(r.Key))
	case len(scope.Gaps) > 0:
		r.MarkAssumed(&s, scope.Gaps[0].String())
	case set && !value.Default:
		s.Source = target.FromFile
	}
	return s
}

// Apply adds a setting to b.Deciding, the settings that determine the guarantee. It also sets the
// corresponding option, and returns the setting's value.
func (b *Builder) Apply(s target.Setting) string {
	b.Deciding = append(b.Deciding, s)
	if s.Option == target.OptNodes {
		b.Nodes = ParseCount(s.Value)
	} else if s.Option != "" {
		b.Options[s.Option] = s.Value
	}
	return s.Value
}

// IsFromFile reports whether a scope comes from a file.
func IsFromFile(scope *configfile.Scope) bool { return scope.At.File != "" }

// FileSetting returns a setting whose value comes from a file.
func FileSetting(name string, v configfile.Value) target.Setting {
	return target.Setting{
		Name:   name,
		Value:  configfile.Printable(v.Text),
		Source: target.FromFile,
		File:   v.At.File,
		Line:   v.At.Line,
	}
}

// Version returns a server's version from the flag, the server's file or the fallback, in that
// order. If the version is uncertain, older is recorded as an alternative to evaluate.
func Version(scope *configfile.Scope, flag, fallback string, older target.Config) target.Setting {
	value := scope.Values[configfile.KeyVersion]
	s := FileSetting(target.OptVersion, value)
	known := value.Text != "" && value.Unresolved == ""
	switch {
	case flag != "":
		s = target.Setting{Name: target.OptVersion, Value: flag, Source: target.FromFlag}
	case !known || value.Assumed != "" || value.Caveat != "":
		s.Source, s.Alternatives = target.Assumed, []target.Config{older}
		s.Hint = fmt.Sprintf("state it with --target %s@VERSION", scope.System)
		if value.Caveat != "" {
			s.Hint = value.Caveat + "; " + s.Hint
		}
		if !known {
			s.Value = fallback
		}
	}
	if strings.Count(s.Value, ".") == 1 {
		s.Value += ".0"
	}
	s.Option = target.OptVersion
	return s
}

// ApplyReleaseVersion records the version of a system whose guarantee is the same in all versions.
// The version then only selects the known bugs. Commands omit it if it is unknown.
func (b *Builder) ApplyReleaseVersion(scope *configfile.Scope, flag, fallback string) {
	if flag != "" { // the flag applies as it is
		return
	}
	s := Version(scope, "", fallback, target.Config{})
	s.Alternatives = nil
	b.Apply(s)
	if s.Source == target.Assumed && s.Value == fallback {
		delete(b.Options, target.OptVersion)
	}
}

// Join returns the settings of the first builder, with the remaining ones in its Others field. If a
// builder has an error, Join returns the first such error.
func Join(input *configfile.Input, all []*Builder) (*target.Settings, error) {
	if i := slices.IndexFunc(all, func(b *Builder) bool { return b.Err != nil }); i >= 0 {
		return nil, all[i].Err
	}
	first := all[0].Settings
	first.NotEvaluated, first.Secondary = input.NotEvaluated, input.Secondary
	for _, b := range all[1:] {
		first.Others = append(first.Others, b.Settings)
	}
	return &first, nil
}
