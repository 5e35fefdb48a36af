// This file keeps the secrets of a command line out of its errors. Package experiment handles those of a run.

package cli

import (
	"github.com/assay-project/assay/internal/output/secret"
)

// learnSecrets finds the secrets in a command line and the environment. It returns the arguments to parse.
// For the commands that have no experiment.Spec, those have the values of their placeholders.
func (a *app) learnSecrets(args []string) ([]string, error) {
	a.secrets = new(secret.Set)
	a.secrets.LearnEnvironment()
	a.secrets.Learn(args...)
	if len(args) == 0 || args[0] != "service" && args[0] != "cluster" {
		return args, nil
	}
	revealed := make([]string, len(args))
	for i, arg := range args {
		if err := a.secrets.Require("the command", arg); err != nil {
			return nil, err
		}
		revealed[i] = a.secrets.Expand(arg)
	}
	return revealed, nil
}
