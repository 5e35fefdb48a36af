package configfile

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/files/textfile"
)

const (
	maxIncludeBytes = 1 << 20
	maxIncludes     = 1000 // also stops include cycles
	maxPastedFiles  = 200  // in one of the user's files
	maxDepth        = 100  // maximum nesting of maps and placeholders
)

// Input is the configuration of one system that was found in the files.
type Input struct {
	Scopes       []Scope
	NotEvaluated []target.Unevaluated // everything else
	Secondary    bool                 // the files also configure a system that is evaluated in preference
}

// readVariant reads files that have no template tags. The result has the system's scopes even if
// there is an error about a file that was not recognized.
func readVariant(files []source, system System, version string) (*Input, error) {
	l := &loader{
		version:  version,
		included: map[string]bool{}, consumed: map[Position]bool{}, variableSources: map[string]bool{},
		tmpfsVolumes: map[string]bool{}, releases: map[Position]*node{},
	}
	for _, f := range files {
		parts := separateFiles(f)
		if len(parts) > maxPastedFiles {
			return &Input{}, fmt.Errorf("%s has more than %d pasted files: give fewer at a time", f.path, maxPastedFiles)
		}
		l.inputs = append(l.inputs, parts...)
	}
	l.load()
	if l.err != nil {
		return &Input{}, l.err
	}
	l.scopes = withoutPlainConsumers(l.scopes)
	scopes := slices.DeleteFunc(slices.Clone(l.scopes), func(s Scope) bool { return s.System != system })
	err := cmp.Or(l.unsupportedFileError(), l.unrecognizedFileError())
	if len(scopes) == 0 {
		return &Input{}, otherSystemError{cmp.Or(err, l.systemNotFoundError(system))}
	}
	for _, src := range l.inputs {
		l.reportUnconsumedSettings(src, system, scopes)
		src.addContext(scopes)
	}
	return &Input{Scopes: scopes, NotEvaluated: l.notEvaluated(system), Secondary: l.configuredSystems()[0] != system}, err
}

// source is a file, or a file embedded in a YAML value.
type source struct {
	path, name string // name is the base name, or the key of an embedded file
	text       string // with LF line ends
	offset     int    // the number of lines that precede text in the file
	owner      string // identifies the ConfigMap of an embedded file
	inline     bool   // text is a quoted YAML value, so all of it has one position
	// markedLines is the number of leading lines that Java's properties reader misreads, because it
	// knows no byte order mark: the first line in UTF-8, and all lines in UTF-16.
	markedLines int

	gaps    []Gap // parts of the file around or within text that may override its settings
	excerpt bool  // text is the output of a filter such as grep
	version Value // the Kafka version that the file around text states; may be empty
}

var terminalEscape = lazyRegexp(`\x1b\[[0-9;]*[mK]|\x1a$`)

func newSource(path string, content []byte) source {
	var enc encoding.Encoding
	if filepath.Ext(path) == ".properties" {
		enc = charmap.ISO8859_1 // as Java reads them
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(textfile.Decode(content, enc)))
	src := source{path: path, name: filepath.Base(path), text: terminalEscape.ReplaceAllString(text, "")}
	switch {
	case !confFile.MatchString(path): // such as saved output, which no server reads
	case bytes.HasPrefix(content, []byte("\ufeff")):
		src.markedLines = 1
	case bytes.HasPrefix(content, []byte("\xff\xfe")), bytes.HasPrefix(content, []byte("\xfe\xff")):
		src.markedLines = math.MaxInt
	}
	return src
}

func (s source) id() string { return fmt.Sprint(s.path, ":", s.offset, ":", s.name) }

func (s source) at(line int) Position {
	if s.inline {
		line = 1
	}
	return Position{s.path, s.offset + line}
}

// spans reports whether a position is in the source.
func (s source) spans(at Position) bool {
	return at.File == s.path && at.Line > s.offset && at.Line <= s.offset+strings.Count(s.text, "\n")+1
}

func (s source) isAmong(all []source) bool {
	return slices.ContainsFunc(all, func(other source) bool { return other.id() == s.id() })
}

// addContext passes what is known about the file around the source to the scopes that use it.
func (s source) addContext(scopes []Scope) {
	for i := range scopes {
		scope := &scopes[i]
		scope.excerpt = scope.excerpt || s.excerpt && s.spans(scope.At)
		if s.version.Text != "" && scope.System == Kafka && s.spans(scope.At) {
			scope.Values[KeyVersion] = s.version
		}
		for _, gap := range s.gaps {
			if slices.Contains(scope.Files, s.path) && !slices.Contains(scope.Gaps, gap) {
				scope.Gaps = append(slices.Clip(scope.Gaps), gap)
			}
		}
	}
}

// loader holds the state of one call to readVariant.
type loader struct {
	version         string // overrides the servers' version; may be empty
	inputs          []source
	scopes          []Scope
	zooKeepers      []Scope
	included        map[string]bool   // sources that are part of another one, by id
	consumed        map[Position]bool // lines whose setting has been processed
	variableSources map[string]bool   // files that define a variable used by another file
	openCount       int
	err             error // the first error

	unsupported  []unsupportedFile
	skipped      []target.Unevaluated
	tmpfsVolumes map[string]bool    // Compose's named volumes that are in memory
	releases     map[Position]*node // the chart and version of a HelmRelease, by the position of its values

	// Documents of these formats depend on each other, so they are collected before they are read.
	compose, resources, charts           []*node
	applications, flatFiles, toolOutputs []source
}

func (l *loader) fail(at Position, format string, args ...any) {
	l.err = cmp.Or(l.err, fmt.Errorf("%s: %s", at, fmt.Sprintf(format, args...)))
}

// isDependency reports whether another source includes src or uses its variables.
func (l *loader) isDependency(src source) bool {
	return l.included[src.id()] || l.variableSources[src.path] && isEnvFile(src)
}

func (l *loader) load() {
	for _, src := range l.inputs {
		l.classify(src)
	}
	l.readCompose()
	l.readResources()
	l.readCharts()
	l.readApplications()
	l.readFlatFiles()
	l.readToolOutput()
	l.attachZooKeepers()
}

var (
	yamlName   = lazyRegexp(`(?i)\.(ya?ml|json)$`)
	yamlNested = lazyRegexp(`(?m)^[\w.-]+:[ \t]*(#.*)?\n(\s*#.*\n)*\s* [\w."-]+:\s|^\s*"?apiVersion"?:`)
)

func isYAML(src source) bool {
	return yamlName.MatchString(src.name) || filepath.Ext(src.name) != ".properties" && yamlNested.MatchString(src.text)
}

// classify queues a source for the reader of its format.
func (l *loader) classify(src source) {
	switch program := programFormat(src); {
	case strings.ContainsRune(src.text, 0):
		l.fail(src.at(1), "not a text file (want UTF-8, or UTF-16 with a byte order mark)")
	case program != "":
		l.unsupported = append(l.unsupported, unsupportedFile{src, program})
	case isRabbitMQ(src):
		l.skip(rabbitMQ, "configuration", src.at(1))
	case toolOutput.MatchString(src.text) && !yamlName.MatchString(src.name):
		l.toolOutputs = append(l.toolOutputs, src)
	case isYAML(src) && (strings.HasSuffix(src.name, "ml") || !isNATS(src) || strings.Contains(src.text, "apiVersion")):
		l.classifyYAML(src)
	default:
		l.classifyFlat(src)
	}
}

func (l *loader) classifyFlat(src source) {
	switch settings, invalidLine := withoutProse(src); {
	case invalidLine > 0:
		format := fmt.Sprintf("in an unknown format (line %d is not KEY=VALUE)", src.at(invalidLine).Line)
		l.unsupported = append(l.unsupported, unsupportedFile{src, format})
	case springName.MatchString(src.name) || hasKey(parseProperties(settings), springKey):
		l.applications = append(l.applications, settings)
	default:
		l.flatFiles = append(l.flatFiles, settings)
	}
}

func (l *loader) classifyYAML(src source) {
	application := false
	for _, doc := range l.parseYAML(src) {
		switch {
		case doc.get("kind") != nil:
			l.addResource(doc)
		case springName.MatchString(src.name) || hasKey(doc.flatten(""), springKey):
			application = true
		case composeServices(doc) != nil || doc.get("include") != nil:
			l.compose = append(l.compose, doc)
		default:
			l.charts = append(l.charts, doc)
		}
	}
	if application {
		l.applications = append(l.applications, src)
	}
}

var templateMarker = lazyRegexp(`\$\{[\w.-]*|\$\(\w*|\{\{|<%|^@[\w.-]+@$`)

// addScope adds a scope with its layers of settings, lowest precedence first.
func (l *loader) addScope(s Scope, layers ...[]entry) {
	s.Values, s.Files = map[string]Value{}, append([]string{s.At.File}, s.Files...)
	l.applyEntries(&s, slices.Concat(layers...))
	if s.Values[KeyReplicationFactor].Text == "-1" { // asks for the broker's default
		delete(s.Values, KeyReplicationFactor)
	}
	acks := s.Values[keyAcks]
	if number, ok := map[string]string{"leader": "1", "none": "0"}[strings.ToLower(acks.Text)]; ok { // the .NET client's names
		acks.Text = number
		s.Values[keyAcks] = acks
	}
	if s.Kind == Broker && s.Values[keyRoles].Text == string(Controller) {
		s.Kind = Controller
	}
	l.scopes = append(l.scopes, s)
}

// markConsumed records that settings have been processed, even if they have no effect.
func (l *loader) markConsumed(entries []entry) {
	for _, e := range entries {
		l.consumed[e.At] = true
	}
}

func (l *loader) applyEntries(s *Scope, entries []entry) {
	for _, e := range entries {
		if e.hiddenByMark {
			l.fail(e.At, "Java ignores this setting because of the file's byte order mark (want UTF-8 without one)")
		}
		if start := templateMarker.FindString(e.Text); start != "" && e.Unresolved == "" {
			e.Unresolved = cmp.Or(strings.Trim(start, "${(<%@"), templateExpression)
		}
		s.Values[e.key], l.consumed[e.At] = e.withPrintablePlaceholder(), true
		if !slices.Contains(s.Files, e.At.File) {
			s.Files = append(s.Files, e.At.File)
		}
	}
}

// open reads a referenced file, resolving its name relative to the referring file. It returns false
// if the file cannot be read.
func (l *loader) open(from Position, name string) (source, bool) {
	path := name
	if !filepath.IsAbs(name) {
		path = filepath.Join(filepath.Dir(from.File), name)
	}
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || !l.countOpen(from, name) {
		return source{}, false
	}
	for _, src := range l.inputs {
		if other, err := os.Stat(src.path); err == nil && os.SameFile(info, other) {
			return src, true
		}
	}
	f, err := os.Open(path)
	if err != nil {
		return source{}, false
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxIncludeBytes+1))
	return newSource(path, content), err == nil && len(content) <= maxIncludeBytes
}

// countOpen reports whether one more referenced file may be read.
func (l *loader) countOpen(from Position, name string) bool {
	l.openCount++
	if l.openCount > maxIncludes {
		l.fail(from, "more than %d included files: check whether %s includes itself", maxIncludes, name)
	}
	return l.err == nil
}

// include opens a file and marks it as included by the referring file. If the path exists only on
// the server, an input file with the same base name is used instead.
func (l *loader) include(from Position, name string) (source, bool) {
	src, ok := l.open(from, name)
	if !ok {
		same := slices.DeleteFunc(slices.Clone(l.inputs), func(s source) bool {
			return s.name != filepath.Base(name) || s.spans(from)
		})
		if len(same) == 1 && l.countOpen(from, name) {
			src, ok = same[0], true
		}
	}
	if ok {
		l.included[src.id()] = true
	}
	return src, ok
}

var (
	kafkaAssignment = lazyRegexp(`(?i)(?:^|[^a-z])(min.?in.?sync.?replicas|default.?replication.?factor|` +
		`unclean.?leader.?election.?enable|acks)["'\]]*\s*(?:[=:]\s*["']?[\w$-]|$)`)
	commentPattern = lazyRegexp(`(^|\s)#.*|^\s*!.*`)
)

// reportUnconsumedSettings cross-checks the parsers against the raw text of a file. If no parser
// consumed a Kafka durability setting, because it is in an unexpected place, the setting is
// recorded as unread (a Gap) in the file's scopes and in every other scope that it could override.
func (l *loader) reportUnconsumedSettings(src source, system System, scopes []Scope) {
	if system != Kafka {
		return
	}
	reported := map[string]bool{}
	for i, line := range strings.Split(src.text, "\n") {
		if l.consumed[src.at(i+1)] {
			continue
		}
		match := kafkaAssignment.FindStringSubmatch(unrelatedAcks.ReplaceAllString(commentPattern.ReplaceAllString(line, ""), ""))
		if match == nil || reported[match[1]] {
			continue
		}
		reported[match[1]] = true
		for j := range scopes {
			s := &scopes[j]
			overridable := s.Kind != Client && (s.Kind == Producer) == strings.EqualFold(match[1], keyAcks)
			if overridable || l.isDependency(src) || slices.Contains(s.Files, src.path) {
				s.Gaps = append(slices.Clip(s.Gaps), Gap{"the setting", match[1], src.at(i + 1)})
			}
		}
	}
}
