// Writes Markdown in which text from a server cannot become markup.

package hunt

import (
	"fmt"
	"strings"

	"github.com/assay-project/assay/internal/output/markup"
)

type markdown struct{ strings.Builder }

// linef writes a line. The format is Markdown, and string arguments are escaped.
func (m *markdown) linef(format string, args ...any) {
	for i, arg := range args {
		if s, ok := arg.(string); ok {
			args[i] = markup.EscapeMarkdown(s)
		}
	}
	m.WriteString(fmt.Sprintf(format, args...) + "\n")
}

func (m *markdown) codeBlock(lines ...string) { m.WriteString(markup.CodeBlock(lines...)) }
