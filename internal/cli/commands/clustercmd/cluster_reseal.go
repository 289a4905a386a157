package clustercmd

import (
	"context"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

func clusterResealCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "reseal", Short: "re-encrypt the stored secrets with the current cluster secret (the first line of its file)", Args: cmdline.ExactArgs(),
		Long: "Re-encrypts the stored secrets (access keys, push secrets, alarm channels, the secret of a site link) with the first line of\n" +
			"cluster.secret_file on the node that you ask, and lists the fingerprints of the encryption keys in use. It exits with 0 only when\n" +
			"all secrets are encrypted with that line. You can interrupt and repeat it.\n\n" +
			"If a secret is lost for good, --lost gives up what it encrypted, so that the nodes serve clients again.\n" +
			"Its access keys stop working, and subscriptions with credentials are paused. No message is deleted. The\n" +
			"command lists what you must set again. This cannot be undone.\n\n" + replaceSecretHelp,
	}
	o := a.OperatorFlags(cmd)
	show := cmd.Flags().Bool("show", false, "only show which keys the stored secrets are encrypted with")
	lost := cmd.Flags().String("lost", "", "give up the stored secrets of the lost key with this `FINGERPRINT`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		if cmd.Flags().Changed("lost") {
			if *show {
				return exit.Usagef("--show changes nothing, so it cannot be combined with --lost")
			}
			if err := abandonKey(ctx, a, o, *lost); err != nil {
				return err
			}
		}
		var s adminapi.EncryptionStatus
		var err error
		if *show || *lost != "" { // another key may be lost too
			s, err = app.Get(ctx, o, adminapi.GetEncryption, nil)
		} else {
			s, err = reencryptSecrets(ctx, o)
		}
		if err != nil {
			return err
		}
		var rows [][]string
		for _, w := range s.Encrypted {
			which := "another line of the secret file"
			if w.Key == s.Key {
				which = "first line of the secret file"
			}
			rows = append(rows, []string{w.Key, which, fmt.Sprint(w.Secrets)})
		}
		if s.Plaintext > 0 {
			rows = append(rows, []string{"-", "not encrypted", fmt.Sprint(s.Plaintext)})
		}
		return a.Show(s, []string{"KEY", "DERIVED FROM", "SECRETS"}, rows)
	}
	return cmd
}

// abandonKey repeats the request until no secret needs the key. Each request that succeeds makes progress.
func abandonKey(ctx context.Context, a *app.App, o *app.Operator, fingerprint string) error {
	for {
		done, err := app.Post(ctx, o, adminapi.AbandonKey, &adminapi.LostKey{Key: fingerprint})
		if err != nil {
			return err
		}
		for _, step := range done.Steps {
			fmt.Fprintln(a.Stderr, "cmq: "+step)
		}
		if done.Left == 0 {
			return nil
		}
	}
}

// reencryptSecrets repeats the request until all secrets are encrypted with the first line of the cluster secret, or a request makes
// no progress. One request works for only a few seconds. "reseal" is the command's name for this re-encryption.
func reencryptSecrets(ctx context.Context, o *app.Operator) (adminapi.EncryptionStatus, error) {
	const advice = "keep the old line in cluster.secret_file until cmq cluster reseal has succeeded"
	for before := math.MaxInt; ; {
		s, err := app.Post(ctx, o, adminapi.Reencrypt, nil)
		switch {
		case err != nil && ctx.Err() != nil:
			return s, fmt.Errorf("%w; %s", ctx.Err(), advice)
		case err != nil:
			return s, fmt.Errorf("%w\n%s", err, advice)
		case s.Left() == 0:
			return s, nil
		case s.Left() >= before:
			return s, fmt.Errorf("stored secrets that are still not encrypted with the key %s: %d; "+
				"check that every node has the same first line, and repeat the command\n%s", s.Key, s.Left(), advice)
		}
		before = s.Left()
	}
}
