package table

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
)

// This file recognizes noise: the output of runtimes, client libraries and tools between the
// messages. Only known patterns are noise. Any other line is a row, or is counted as skipped.

// blockKind is a kind of noise that spans lines.
type blockKind uint8

const (
	noBlock     blockKind = iota
	configBlock           // follows Java's "ConsumerConfig values:"
	goStack               // follows "goroutine 1 [running]:"
	pythonFrame           // the source code that follows `File "app.py", line 5`
)

// noiseDetector classifies the lines of one file, which it must see in order.
type noiseDetector struct {
	block     blockKind
	sawConfig bool // a configBlock has begun; another thread's line may interrupt it

	setting, frame, goFrame, exception, sending, appLine, footer, level, total *regexp.Regexp
}

func newNoiseDetector() noiseDetector {
	return noiseDetector{
		setting:   regexp.MustCompile(`^(\S+ +\|\s+)?[a-z][a-z0-9._]* =( [^=]*)?$`),
		frame:     regexp.MustCompile(`^(at \S*\.\S+\(.*\)( ~?\[.*]| in .*)?|at .*\.\w+:\d+:\d+\)?|\.\.\. \d+ (more|common frames omitted))$`),
		goFrame:   regexp.MustCompile(`^([\w./-]+\.\S+\(.*\)|panic\(.*\)|\S+\.(go|s):\d+.*|created by .*)$`),
		exception: regexp.MustCompile(`^(panic: |fatal error: |Caused by: |Suppressed: |Exception in thread |[\w.$]+(Exception|Error): )`),
		sending:   regexp.MustCompile(`(?i)id[=:]|\b(sen[dt]|publish|deliver|produc(e|ed|ing)\b)`),
		appLine:   regexp.MustCompile(`Record\(|] (Sent|Produced|Published|Delivered|Received|Consumed) (message )?\S*[=\d]`),
		footer:    regexp.MustCompile(`^(\(\d+ [\pL() ]+\)|\d+ rows? (in set|selected).*|Time: [\d.,]+ ms.*)$`),
		level: regexp.MustCompile(`^\[?[\d/T -]*\d:\d\d:\d\d([.,]\d+)?[Z\d:+-]*]?( +\[.*])? +` +
			`\[?(TRACE|DEBUG|INFO|WARN|WARNING|ERROR|FATAL)]? +[^ |,;]`),
		total: regexp.MustCompile(`(?i)\b\d+ (messages|records|events|rows|bytes)\b`),
	}
}

func hasPrefix(line []byte, prefixes ...string) bool {
	for _, p := range prefixes {
		if len(line) >= len(p) && line[0] == p[0] && string(line[:len(p)]) == p {
			return true
		}
	}
	return false
}

func containsAny(line []byte, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return bytes.Contains(line, []byte(part)) })
}

// isNoise reports whether the next line is noise. It runs for each line of text, so a cheap test
// guards each regular expression.
func (n *noiseDetector) isNoise(raw []byte) bool {
	line := trim(raw)
	if len(line) == 0 || n.continuesBlock(raw, line) {
		return true
	}
	n.block = noBlock
	space := bytes.IndexByte(line, ' ')
	switch {
	case space < 0 || line[0] == '{':
		return false
	case bytes.HasSuffix(line, []byte("Config values:")):
		n.block, n.sawConfig = configBlock, true
	case hasPrefix(line, "goroutine ") && (bytes.HasSuffix(line, []byte("]:")) || bytes.HasSuffix(line, []byte("}:"))): // with labels
		n.block = goStack
	case hasPrefix(line, `File "`) && containsAny(line, `", line `):
		n.block = pythonFrame
	case hasPrefix(line, "at ", "... "):
		return n.frame.Match(line)
	case hasPrefix(line, "(", "Time: "), hasPrefix(line[space:], " row"):
		return n.footer.Match(line)
	case hasPrefix(line, "Traceback (most", "exit status ", "[signal SIG", "SLF4J", "log4j:",
		"----- got message -----", "Processed a total of "):
	case line[0] == '%' && line[2] == '|': // librdkafka
	case hasPrefix(line, "panic: ", "fatal error: ", "Caused by: ", "Suppressed: ", "Exception in thread "),
		bytes.HasSuffix(line[:space], []byte("Exception:")), bytes.HasSuffix(line[:space], []byte("Error:")):
		return n.exception.Match(line) && !n.sending.Match(line) // else it may report a failed send
	default:
		return bytes.Contains(line, []byte("clientId=")) &&
			containsAny(line, "[Producer clientId=", "[Consumer clientId=") && !n.appLine.Match(line)
	}
	return true
}

// continuesBlock reports whether a line belongs to the current block. line is raw without the
// surrounding white space.
func (n *noiseDetector) continuesBlock(raw, line []byte) bool {
	switch {
	case n.block == goStack:
		return n.goFrame.Match(line)
	case n.block == pythonFrame:
		return hasPrefix(raw, "    ")
	case n.block == configBlock, n.sawConfig && raw[0] == '\t':
		return n.setting.Match(line) && (bytes.ContainsAny(raw, ".") || containsAny(line, "acks =", "retries ="))
	}
	return false
}

// skipLine counts the current line as skipped. A line that resembles a message is also counted as
// unparsed.
func (t *Table) skipLine(line []byte) {
	isNoise := t.noise.isNoise(line)
	line = trim(line)
	t.reportIrregularLine(line)
	mayBeMessage := !isNoise && (containsAny(line, `{"`) || !containsAny(line, " ") && hasDigit(string(line)) ||
		string(line) == "null" ||
		t.layout.IsLogSentence != nil && t.layout.IsLogSentence(string(line)) && !t.noise.total.Match(line))
	if mayBeMessage {
		t.skipUnparsed()
	} else {
		t.skipNoise()
	}
}

func (t *Table) reportIrregularLine(line []byte) {
	if t.layout.OnIrregularLine != nil {
		t.layout.OnIrregularLine(t.Line, trim(line))
	}
}

func (t *Table) skipNoise() {
	t.Skipped, t.FirstSkipped = t.Skipped+1, cmp.Or(t.FirstSkipped, t.Line)
}

func (t *Table) skipUnparsed() {
	t.skipNoise()
	t.Unparsed, t.FirstUnparsed = t.Unparsed+1, cmp.Or(t.FirstUnparsed, t.Line)
}

// noiseLine is a line of noise within the sample, which is the first rows of the file that Open
// reads ahead.
type noiseLine struct {
	text []byte
	line int64
}

// bufferNoise skips a line of noise, and saves it for KeepNoise while the sample is read.
func (t *Table) bufferNoise(line []byte) {
	t.reportIrregularLine(line)
	t.skipNoise()
	if t.replayed >= 0 || isConsoleTotal(line) {
		return
	}
	if t.sampledBytes > 2*sampleBytes {
		t.droppedNoise++
	} else {
		t.bufferedNoise, t.sampledBytes =
			append(t.bufferedNoise, noiseLine{bytes.Clone(trim(line)), t.Line}), t.sampledBytes+len(line)
	}
}

// isConsoleTotal reports whether a line is the last one of Kafka's console consumer.
func isConsoleTotal(line []byte) bool { return hasPrefix(line, "Processed a total of ") }

// KeepNoise makes Next return the noise lines of a text file as rows. It is for files whose lines
// are themselves the messages, such as a log that was shipped through the broker. Call it before
// Next.
func (t *Table) KeepNoise() {
	if !t.keepsNoise {
		t.keepsNoise, t.Skipped = true, t.Skipped-int64(len(t.bufferedNoise))
		t.Unparsed, t.FirstUnparsed = t.Unparsed+t.droppedNoise, cmp.Or(t.FirstUnparsed, t.FirstSkipped)
	}
}
