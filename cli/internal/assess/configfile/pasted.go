// This file finds the configuration files in text that contains more: a terminal session, a message
// with code blocks, or a program that writes them. Files that it separates are never merged.

package configfile

import (
	"path"
	"slices"
	"strings"
)

var (
	// promptLine matches the prompts of common shells, and captures the command.
	promptLine = lazyRegexp(`^(?:\([\w.-]+\) )?(?:[$%❯➜]|\[[^\]=]*@[^\]=]*\] ?[$#]|[\w.-]+@[\w.-]+(?::[~/][^\s$#]*| \S+)? ?[$#%]|` +
		`(?:ba|z)?sh-[\d.]+[$#]|[~/][\w/.-]* ?[$#]|(?:PS )?[A-Z]:\\[^>=]*>|PS /[^>=]*>)(?:\s+(.*)|([a-z].*))?$`)
	// bareCommand matches a command that was pasted without its prompt.
	bareCommand = lazyRegexp(`^(sudo )?(cat|ssh|oc|podman|` + commandNames + `) +[\w./~-]`)
	// rootPrompt looks like a comment. It is a prompt only if the text starts with one.
	rootPrompt = lazyRegexp(`^# (cat [\w./~-]+)$`)
	// fileHeader matches a Markdown fence, and the header that head and tail print.
	fileHeader = lazyRegexp("^(?:```|~~~)[\\w.-]*$|^==> (.*) <==$")

	fileArgument     = lazyRegexp(`(?i)\.(properties|conf|cfg|ya?ml|json|env|tf)$`)
	printCommand     = lazyRegexp(`(?i)(^|\s)(cat|bat|type|less|more|head|tail|e?grep|Get-Content)\s.*`)
	filterCommand    = lazyRegexp(`\b(e?grep|rg|findstr|Select-String|head|tail|awk|sed -n)\b`)
	commentFilter    = lazyRegexp(`\be?grep( -\w+)* -\w*v\w*( -\w+)* \S*(#|\^\$)\S*`)
	modifyingCommand = lazyRegexp(`(?i)>>|\bsed +-i|--(alter|create|override|set)\b|config set|\s(-e|--env) +[\w.]+=`)
)

// splitPasted cuts a file at its prompts and code fences, and removes them. Each part is named after
// the file that its command prints.
func splitPasted(src source) []source {
	if isProgramByName(src) {
		return []source{src}
	}
	lines := strings.Split(src.text, "\n")
	first, _, _ := strings.Cut(strings.TrimSpace(src.text), "\n")
	asRoot := rootPrompt.MatchString(first)
	var parts []source
	gaps, part := slices.Clip(src.gaps), src
	endPart := func(end int) {
		part.text = strings.Join(lines[part.offset:end], "\n")
		if strings.TrimSpace(part.text) != "" {
			parts = append(parts, part)
		}
	}
	for i := 0; i < len(lines); i++ {
		command, found := pastedCommand(strings.TrimRight(lines[i], " \t"), asRoot)
		if !found {
			continue
		}
		endPart(i)
		at := src.at(i + 1)
		for strings.HasSuffix(command, `\`) && i+1 < len(lines) {
			i++
			command += " " + strings.TrimSpace(lines[i])
		}
		if modifyingCommand.MatchString(command) {
			gaps = append(gaps, Gap{"the command", "", at})
		}
		part = commandOutput(src, command)
		part.offset = i + 1
	}
	endPart(len(lines))
	if parts == nil || len(parts) > maxPastedFiles && toolOutput.MatchString(parts[0].text) { // descriptions name their topics
		return []source{src}
	}
	for i := range parts {
		parts[i].gaps = gaps
	}
	return parts
}

// pastedCommand reports whether a line separates two files, and returns its command.
func pastedCommand(line string, asRoot bool) (command string, found bool) {
	if m := promptLine.FindStringSubmatch(line); m != nil && !variableAssignment.MatchString(line) {
		return m[1] + m[2], true
	}
	if m := fileHeader.FindStringSubmatch(line); m != nil {
		return "cat " + m[1], true
	}
	return line, bareCommand.MatchString(line) && !flatLine.MatchString(line) || asRoot && rootPrompt.MatchString(line)
}

// variableAssignment matches lines that start like a prompt: a setting of a Quarkus profile, such as
// %prod.acks=1, and one whose key is a variable.
var variableAssignment = lazyRegexp(`^[$%]\w`)

// commandOutput returns a source for the output of a command in a pasted file.
func commandOutput(src source, command string) source {
	for word := range strings.FieldsSeq(strings.ReplaceAll(printCommand.FindString(command), `\`, "/")) {
		if word = strings.Trim(word, `"'`); fileArgument.MatchString(word) {
			src.name = path.Base(word)
		}
	}
	src.excerpt = filterCommand.MatchString(commentFilter.ReplaceAllString(command, ""))
	return src
}

var (
	heredocStart = lazyRegexp(`<<[-~]?\s*["']?(\w+)`)
	// settingMention matches the code of a program that may create a topic or change a setting.
	settingMention = lazyRegexp(`(?i)replica|insync|acks\b|unclean|flush|append(only|fsync)|sync_interval|brokerRole|` +
		`topic|\bsed\b|>>|--override`)
)

// embeddedFiles returns the here-documents of a script or Terraform file, and a script's variables,
// as separate files. It returns nil if they have no settings, or if other code may change them.
func embeddedFiles(src source) (parts []source) {
	lines := strings.Split(src.text, "\n")
	variables := make([]string, len(lines))
	src.name, src.gaps = "", []Gap{{"the program around these settings", "", src.at(1)}}
	src.version = terraformVersion(src)
	for i := 0; i < len(lines); i++ {
		line := strings.TrimSpace(commentPattern.ReplaceAllString(lines[i], ""))
		switch heredoc := heredocStart.FindStringSubmatch(line); {
		case exportLine.MatchString(line):
			variables[i] = line
		case settingMention.MatchString(line):
			return nil
		case heredoc != nil:
			body := lines[i+1:]
			length := slices.IndexFunc(body, func(l string) bool { return strings.TrimSpace(l) == heredoc[1] })
			if length < 0 {
				return nil
			}
			part := commandOutput(src, line)
			part.text, part.offset = strings.Join(body[:length], "\n"), src.offset+i+1
			parts, i = append(parts, part), i+length+1
		}
	}
	src.text = strings.Join(variables, "\n")
	if hasConflict(parseProperties(source{text: strings.ReplaceAll(src.text, "export ", "")})) {
		return nil
	}
	if strings.Contains(src.text, "KAFKA_") {
		parts = append(parts, src)
	}
	if !slices.ContainsFunc(parts, func(part source) bool { return settingMention.MatchString(part.text) }) {
		return nil
	}
	return parts
}

// hasConflict reports whether a key has two different values.
func hasConflict(entries []entry) bool {
	texts := map[string]string{}
	for _, e := range entries {
		if old, set := texts[e.key]; set && old != e.Text {
			return true
		}
		texts[e.key] = e.Text
	}
	return false
}

// separateFiles returns the configuration files in one of the user's files.
func separateFiles(src source) (all []source) {
	for _, part := range splitPasted(src) {
		var embedded []source
		if format := programFormat(part); format == terraformFormat || format == scriptFormat {
			embedded = embeddedFiles(part)
		}
		if embedded == nil {
			embedded = []source{part}
		}
		all = append(all, embedded...)
	}
	return all
}
