package httpcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/store/pace"
)

func renewCommand(docker command.Cli) *cobra.Command {
	var req api.Renewal
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "renew [OPTIONS] [HOST|SERVICE...]",
		Short: "Get new certificates now, and wait for them",
		Long: "Get new certificates now, within the CA's rate limits, and wait for them.\n" +
			"Without arguments, this renews the certificates that are missing, failing or about to expire.",
		RunE: func(c *cobra.Command, names []string) error {
			if req.All && len(names) > 0 {
				return errors.New("specify either names or --all")
			}
			req.Names = names
			return renew(c.Context(), docker, req, timeout)
		},
	}
	cmd.Flags().BoolVar(&req.All, "all", false, "Renew all certificates, including valid ones")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "How long to wait; renewal continues in the background afterwards")
	return cmd
}

// renew asks the swarm to renew certificates of the HTTP proxy, and polls the proxy's status until the attempt for
// each host has ended or the timeout has passed. It returns an error for each host that has no new certificate.
func renew(ctx context.Context, docker command.Cli, req api.Renewal, timeout time.Duration) error {
	var pending []api.Renewing
	if err := post(ctx, docker, api.HTTPRenewPath, req, &pending); err != nil {
		return err
	}
	if len(pending) == 0 {
		_, err := fmt.Fprintln(docker.Out(), "No certificate is missing, failing or about to expire. To renew a valid one, specify its host name.")
		return err
	}
	var failures []error
	var err error
	for deadline := time.Now().Add(timeout); len(pending) > 0; {
		var status api.HTTPStatus
		// The attempts continue after a change of leader, so a failed poll does not end the wait. Its error is
		// reported only if it was the last one.
		if err = apiclient.Get(ctx, docker.Client(), api.HTTPStatusPath, &status); err == nil {
			pending = slices.DeleteFunc(pending, func(r api.Renewing) bool {
				done, failure := outcome(docker, r, status)
				if failure != "" {
					failures = append(failures, errors.New(apiclient.Printable(r.Host+": "+failure)))
				}
				return done
			})
		}
		if len(pending) == 0 || time.Now().After(deadline) {
			break
		}
		if err := pace.Pause(ctx, 500*time.Millisecond); err != nil {
			return err
		}
	}
	for _, r := range pending {
		failures = append(failures, errors.New(apiclient.Printable(r.Host)+": the renewal is still in progress; check the result with 'skep http ls'"))
	}
	return errors.Join(append(failures, err)...)
}

// outcome reports whether the attempt for a host has ended and, if it has failed, why. It prints a success itself.
func outcome(docker command.Cli, r api.Renewing, status api.HTTPStatus) (done bool, failure string) {
	if r.Refused != "" {
		return true, r.Refused
	}
	i := slices.IndexFunc(status.Certificates, func(c api.HTTPCertificate) bool { return c.Host == r.Host })
	if i < 0 {
		return true, "the proxy no longer serves this host"
	}
	c := status.Certificates[i]
	switch {
	case c.Asked || c.State == api.CertificatePending:
		return false, ""
	case c.Error != "":
		return true, c.Error
	}
	line := fmt.Sprintf("%s has a new certificate, valid until %s", c.Host, c.NotAfter.Local().Format(time.DateTime))
	_, _ = fmt.Fprintln(docker.Out(), apiclient.Printable(strings.TrimSuffix(line+", from "+c.Issuer, ", from ")))
	return true, ""
}

// post is [apiclient.Post] for a route that only Skep has.
func post(ctx context.Context, docker command.Cli, path string, sent, to any) error {
	err := apiclient.Post(ctx, docker.Client(), path, sent, to)
	return apiclient.IfNoRoute(err, "the server does not support this command: it is not a Skep node")
}
