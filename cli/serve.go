package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/assay-project/assay/histories"
)

func (a *app) serveCommand() *cobra.Command {
	var port int
	cmd := &cobra.Command{
		Use:   "serve [DIR]",
		Short: "Show the recorded runs and their reports in a browser",
		Long: `List the runs in DIR with verdict and cause, and show their reports, until Ctrl-C.
Here the search of a report finds every message, however long the run is.

It listens on 127.0.0.1 only and changes nothing. Every user of this machine can
read what it shows.`,
		Example: `  assay serve                          the runs in runs/
  assay serve bin/matrix --port 8080   those of another directory`,
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := a.catalog.Default().Store
			if len(args) > 0 {
				if err := exactArgs(1, "one directory of runs")(cmd, args); err != nil {
					return err
				}
				dir = args[0]
			}
			ctx, stop := a.interruptible(cmd.Context(), "stopping")
			defer stop()
			return a.serveRuns(ctx, dir, port)
		},
	}
	cmd.Flags().IntVar(&port, "port", 0, "port to listen on (default: a free one)")
	return cmd
}

// serveRuns serves until ctx ends.
func (a *app) serveRuns(ctx context.Context, dir string, port int) error {
	if port < 0 || port > 65535 {
		return fmt.Errorf("bad --port %d (want 1 to 65535)", port)
	}
	if _, err := histories.OpenRun(dir); err == nil {
		return fmt.Errorf("%s is one run (want the directory that has it: %s)", dir, filepath.Join(dir, ".."))
	}
	root, err := os.OpenRoot(dir)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s does not exist (want a directory of runs; %s run makes one)", dir, a.program())
	}
	if err != nil {
		return fmt.Errorf("%w (want a directory of runs)", err)
	}
	defer root.Close()
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return fmt.Errorf("%w (leave --port out to get a free one)", err)
	}
	defer listener.Close()
	if err := a.printf("The runs in %s are at http://%s/ until Ctrl-C\n", dir, listener.Addr()); err != nil {
		return err
	}
	server := &http.Server{Handler: newRunSite(root), ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // nothing is written, so nothing is lost
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
