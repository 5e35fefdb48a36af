package judge

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the table of consequences in the manual")

func TestTheManualHasTheTableOfConsequences(t *testing.T) {
	const page = "../../docs/exemptions.md"
	var table strings.Builder
	table.WriteString("<!-- consequences: begin -->\n| Anomaly | Required loss |\n|---|---|\n")
	for _, c := range slices.Concat(consequences, txnConsequences) {
		var classes []string
		for _, class := range c.classes {
			classes = append(classes, "`"+string(class)+"`")
		}
		fmt.Fprintf(&table, "| %s | %s |\n", strings.Join(classes, ", "), c.requiredLoss)
	}
	table.WriteString("<!-- consequences: end -->")

	text, err := os.ReadFile(page)
	require.NoError(t, err)
	block := regexp.MustCompile(`(?s)<!-- consequences: begin -->.*<!-- consequences: end -->`)
	if *update {
		text = block.ReplaceAllLiteral(text, []byte(table.String()))
		require.NoError(t, os.WriteFile(page, text, 0o644))
	}
	require.Equal(t, table.String(), string(block.Find(text)), "run go test ./checker/judge -run Manual -update")
}
