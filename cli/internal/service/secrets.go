package service

import (
	"github.com/assay-project/assay/cli/internal/service/view"
	"github.com/assay-project/assay/internal/output/secret"
)

// removeSecrets hides the secrets in a result's command, and masks each text that can quote the user's programs.
func removeSecrets(r *view.Result, secrets *secret.Set) {
	r.Command = secrets.HideWords(r.Command)
	mask := func(text *string) { *text = secrets.Mask(*text) }
	mask(&r.Error)
	mask(&r.HealError)
	for _, lines := range [][]string{r.Unknown, r.Notes, r.LastLines} {
		for i := range lines {
			mask(&lines[i])
		}
	}
	for i := range r.Events {
		mask(&r.Events[i].Text)
	}
	for i := range r.Rounds {
		mask(&r.Rounds[i].Detail)
	}
	for i := range r.Anomalies {
		mask(&r.Anomalies[i].Story)
	}
}
