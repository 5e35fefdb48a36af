// This file recognizes unsupported file formats, so that they are not misparsed as a supported
// format.

package configfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	terraformFormat = "Terraform (HCL)"
	scriptFormat    = "a script"

	commandNames = `docker|kubectl|helm|\S*kafka-(topics|configs)\S*|redis-(cli|server)`
)

var (
	terraformName  = lazyRegexp(`(?i)\.(tf|tfvars|tfstate|tofu|hcl)(\.json)?$`)
	terraformBlock = lazyRegexp(`(?m)^(resource|module|provider|variable|data)( +"[\w-]+")+ *\{`)
	scriptName     = lazyRegexp(`(?i)\.(sh|bash|zsh|ps1|bat|cmd|mk)$|^(makefile|dockerfile|containerfile)`)
	scriptLine     = lazyRegexp(`\A#! ?/|(?m)^(sudo )?(` + commandNames + `) +[\w-]`)
	sourceCodeName = lazyRegexp(`(?i)\.(py|rb|go|java|kts?|scala|[cm]?js|ts|cs|rs|php|bicep|nix|jsonnet|cue)$`)
	rabbitName     = lazyRegexp(`^rabbitmq.*\.conf(ig)?$|^(advanced\.config|enabled_plugins)$`)
	rabbitContent  = lazyRegexp(`(?m)^(default_(queue_type|user|vhost)|cluster_(partition_handling|formation)|loopback_users|` +
		`vm_memory_high_watermark|disk_free_limit|quorum_queue|listeners\.(tcp|ssl))[\w.]* *=|^[\s\[]*\{ *rabbit *,`)
	rabbitDefinitions = lazyRegexp(`\A\s*\{(?s:.*)"(rabbit(mq)?_version|vhosts?|x-queue-type)"\s*:`)

	// flatName matches the files that a server parses as assignments, whatever they contain.
	flatName = lazyRegexp(`\.(properties|env)$|^\.env|^(broker|controller|namesrv).*\.conf$`)
	// flatLine matches an assignment or a comment. Java also accepts a space in place of "=".
	flatLine   = lazyRegexp(`^(//|;|(export +)?[\w%][\w.%/\[\]-]*[\s\p{Zs}]*[=:]|\w+(\.\w+)+(\s+\S+)?$)`)
	blockStart = lazyRegexp(`[=:]\s*([{\[(]|<<-?\w+|"""|[|>]-?)$`)
	// structureLine matches the lines that group settings: sections and the brackets of blocks.
	structureLine = lazyRegexp(`^\[.*\]$|^[})\]]|[{(\[]$|^</?\w.*>$`)
	conditionLine = lazyRegexp(`^\W{0,3}(if|else|elif|unless|case)\b`)
	exportLine    = lazyRegexp(`^(export +)?[A-Z][A-Z0-9_]*=("[^"]*"|'[^']*'|\S*)$`)
)

// unsupportedFile is a file in a format that has no reader.
type unsupportedFile struct {
	source
	format string // a phrase that can follow "the file is"
}

// programFormat names the format of a file whose settings are known only by running it, or returns "".
func programFormat(src source) string {
	data := yamlName.MatchString(src.name) || flatName.MatchString(src.name) || toolOutput.MatchString(src.text)
	switch {
	case terraformName.MatchString(src.name) || !data && terraformBlock.MatchString(src.text):
		return terraformFormat
	case sourceCodeName.MatchString(src.name):
		return "source code"
	case scriptName.MatchString(src.name) || !data && scriptLine.MatchString(src.text):
		if firstInvalidLine(src, exportLine.MatchString) > 0 { // otherwise it is a .env file
			return scriptFormat
		}
	}
	return ""
}

// isProgramByName reports whether the name or the first line of a file shows that it is a program.
func isProgramByName(src source) bool {
	return terraformName.MatchString(src.name) || sourceCodeName.MatchString(src.name) || scriptName.MatchString(src.name) ||
		strings.HasPrefix(src.text, "#!/")
}

func isRabbitMQ(src source) bool {
	if isYAML(src) {
		return rabbitDefinitions.MatchString(src.text) && !strings.Contains(src.text, "apiVersion") &&
			!kafkaAssignment.MatchString(src.text)
	}
	return rabbitName.MatchString(src.name) || !strings.HasSuffix(src.name, ".properties") && rabbitContent.MatchString(src.text)
}

// withoutProse blanks the lines of a flat file that are not assignments. Any text is valid as
// properties, but its sections, blocks and conditions would be merged. If that could change a
// setting, withoutProse returns the number of the first such line instead.
func withoutProse(src source) (_ source, invalidLine int) {
	if flatName.MatchString(src.name) || dumpHeader.MatchString(src.text) || !hasJavaKeys(src) && (isNATS(src) || isRedis(src)) {
		return src, 0
	}
	lines := strings.Split(src.text, "\n")
	var assignments []entry
	section, conditional, sectionsWithSettings := 0, false, map[int]bool{}
	for _, e := range parseProperties(source{text: src.text}) {
		line := strings.TrimSpace(lines[e.At.Line-1])
		if flatLine.MatchString(line) && !blockStart.MatchString(line) {
			if e.key == "export" {
				e = parseAssignment(e.Value)
			}
			if isBrokerOrProducerKey(e.key) {
				assignments, sectionsWithSettings[section] = append(assignments, e), true
			}
			continue
		}
		if structureLine.MatchString(line) || blockStart.MatchString(line) {
			section++
		}
		conditional = conditional || conditionLine.MatchString(line)
		invalidLine, lines[e.At.Line-1] = cmp.Or(invalidLine, e.At.Line), ""
	}
	if len(sectionsWithSettings) != 1 || conditional || hasConflict(assignments) {
		return src, invalidLine
	}
	src.text = strings.Join(lines, "\n")
	return src, 0
}

func isBrokerOrProducerKey(key string) bool {
	return kafkaBrokerKey.MatchString(key) || kafkaProducerKey.MatchString(key) || rocketBrokerKey.MatchString(key) ||
		rocketControllerKey.MatchString(key) || prefixedAcks.MatchString(key) || springKey.MatchString(key) ||
		key == KeyReplicationFactor || strings.HasPrefix(key, "KAFKA_")
}

// firstInvalidLine returns the number of the first line that starts an entry and is not valid, or
// 0.
func firstInvalidLine(src source, valid func(line string) bool) int {
	lines := strings.Split(src.text, "\n")
	for _, e := range parseProperties(source{text: src.text}) {
		if !valid(strings.TrimSpace(lines[e.At.Line-1])) {
			return e.At.Line
		}
	}
	return 0
}

// unsupportedFileError returns an error for the first input file in an unsupported format.
// Evaluating only the other files could report a topic as safe although this file weakens it.
func (l *loader) unsupportedFileError() error {
	for _, f := range l.unsupported {
		if f.isAmong(l.inputs) && !l.included[f.id()] && !l.isProse(f) {
			return fmt.Errorf("%s is %s, which assay does not read. %s", f.path, f.format, l.flagAdvice(f.source))
		}
	}
	return nil
}

// isProse reports whether f is a part of a pasted file that has no bearing on the settings in its
// other parts.
func (l *loader) isProse(f unsupportedFile) bool {
	if programFormat(f.source) != "" {
		return l.isRecognized(f.source) && !settingMention.MatchString(f.text)
	}
	hasSettings := slices.ContainsFunc(parseProperties(f.source), func(e entry) bool {
		return isBrokerOrProducerKey(e.key) || e.key == "export"
	})
	return l.isRecognized(f.source) && !hasSettings
}
