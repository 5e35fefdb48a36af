package docker

import (
	"context"
	"errors"
	"os"
)

// checkImage runs target.Container.Checks on n's container.
func (e *engine) checkImage(ctx context.Context, n *node) error {
	for dir, check := range n.spec.checks {
		copied, err := os.MkdirTemp("", "assay-image-")
		if err != nil {
			return err
		}
		if err = e.copyFiles(ctx, n.name, dir, copied, os.O_TRUNC); err == nil {
			err = check(copied)
		}
		if err := errors.Join(err, os.RemoveAll(copied)); err != nil {
			return err
		}
	}
	return nil
}
