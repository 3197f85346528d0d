package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	dockercli "github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/docker/cli/cli/context/docker"
	"github.com/docker/cli/cli/context/store"
	"github.com/spf13/cobra"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
	"skep/pki"
)

// This file has the two ways in which a context gets its next certificate: its user renews it, or imports a new file.

func renewCommand(cli command.Cli) *cobra.Command {
	var o credentialsOptions
	cmd := &cobra.Command{
		Use:   "renew [OPTIONS]",
		Short: "Renew the certificate of your current context",
		Long: `Renew the certificate of your current context.

You must be an admin, or have the CAs that 'skep credentials SWARM' created. The
context changes only after a node has accepted the new certificate. The old one
stays valid until it expires.`,
		Args: dockercli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cert := connect.Certificate(cli.DockerEndpoint().TLSData)
			if cert == nil || cli.CurrentContext() == command.DefaultContextName {
				return errors.New("this command needs a context with a certificate: choose one with 'skep --context NAME', or create one with 'skep credentials add USER --role ROLE'")
			}
			old := api.UserCertificateOf(cert)
			o.user, o.role, o.exec = old.User, old.Role, old.Exec
			if !cmd.Flags().Changed("expiry") {
				o.expiry = old.Life()
			}
			if err := o.check(); err != nil {
				return err
			}
			return o.renew(cmd.Context(), cli)
		},
	}
	o.expiryFlag(cmd)
	cmd.Flag("expiry").Usage = "How long the certificate is valid, as a `duration` such as 30d (default: as long as the old one)"
	return cmd
}

func (o credentialsOptions) renew(ctx context.Context, cli command.Cli) error {
	name, contexts := cli.CurrentContext(), cli.ContextStore()
	next := credentials{tls: *cli.DockerEndpoint().TLSData}
	made, err := o.signAgain(ctx, cli, &next)
	if err != nil {
		return err
	}
	trial, err := connect.WithKeys(cli.DockerEndpoint(), &next.tls)
	if err != nil {
		return err
	}
	defer func() { _ = trial.Close() }()
	if err = apiclient.Get(ctx, trial, "/version", new(any)); err != nil {
		return fmt.Errorf("context %s is unchanged, because the new certificate does not work: %w", name, err)
	}
	if err = connect.ReplaceKeys(contexts, name, &next.tls); err != nil {
		return fmt.Errorf("store the certificate of context %s: %w", name, err)
	}
	_, _ = fmt.Fprintf(cli.Out(), "The context %s now grants access %s.\n", name, holderOf(made))
	meta, err := contexts.GetMetadata(name)
	if err != nil {
		return err
	}
	about, _ := meta.Metadata.(command.DockerContext)
	about.Description = "Skep, " + holderOf(made)
	meta.Metadata = about
	return errors.Join(contexts.CreateOrUpdate(meta), connect.WriteTrustAnchors(contexts, name))
}

// signAgain replaces the certificate and the key of c, by the authority that has signed the old one.
func (o credentialsOptions) signAgain(ctx context.Context, cli command.Cli, c *credentials) (api.UserCertificate, error) {
	old := connect.Certificate(&c.tls)
	// An imported certificate may name any issuer, so its signature decides.
	if dir := connect.AuthoritiesOf(old); dir != "" {
		all, _, err := openAuthorities(dir, "", time.Now())
		if err != nil {
			return api.UserCertificate{}, err
		}
		if old.CheckSignatureFrom(all.clients.Cert) == nil {
			return o.certify(all, c)
		}
	}
	if old.Issuer.CommonName != api.UsersAuthorityName || o.role != "admin" {
		return api.UserCertificate{}, errors.New("only an admin who was added with 'skep credentials add' can renew their own certificate. " + connect.NewContextAdvice(old, cli.CurrentContext()))
	}
	var made api.IssuedCertificate
	err := apiclient.Post(ctx, cli.Client(), api.UsersPath, api.NewUser{User: o.user, Role: o.role, Expiry: o.expiry}, &made)
	c.tls.Cert, c.tls.Key = made.Cert, made.Key
	return made.Certificate, err
}

// importOverContexts lets "context import" replace a context by its successor. docker's command refuses any name that exists.
func importOverContexts(cmd *cobra.Command, cli command.Cli) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name, path := args[0], args[1]
		old, _ := connect.LoadKeys(cli.ContextStore(), name) // docker's command reports an error
		if name == command.DefaultContextName || connect.Certificate(old) == nil {
			return run(cmd, args)
		}
		f, err := apiclient.OpenInput(cli.In(), path)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		return importOver(cli, name, old, f)
	}
}

func importOver(cli command.Cli, name string, old *dockercontext.TLSData, file io.Reader) error {
	scratch, err := os.MkdirTemp("", "skep-context-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	staged := store.New(scratch, command.DefaultContextStoreConfig())
	if err = store.Import(name, staged, file); err != nil {
		return err
	}
	meta, err := staged.GetMetadata(name)
	if err != nil {
		return err
	}
	next, err := connect.LoadKeys(staged, name)
	if err != nil {
		return err
	}
	if why := whyNoSuccessor(old, cmp.Or(next, &dockercontext.TLSData{})); why != "" {
		return fmt.Errorf("context %q already exists, and the file %s: choose another name, or first run 'skep context rm --force %[1]s'", name, why)
	}
	if err = connect.ReplaceKeys(cli.ContextStore(), name, next); err != nil {
		return err
	}
	was, is := hostOfContext(cli.ContextStore(), name), hostOfContext(staged, name)
	about, _ := meta.Metadata.(command.DockerContext)
	about.AdditionalFields = connect.WithSwarmOf(cli.ContextStore(), name, about.AdditionalFields)
	meta.Metadata = about
	if err = errors.Join(cli.ContextStore().CreateOrUpdate(meta), connect.WriteTrustAnchors(cli.ContextStore(), name)); err != nil {
		return err
	}
	note(cli, "Successfully replaced context %q", name)
	if was != is {
		note(cli, "Its address is now %s. If you can't reach that, run: skep context update --docker host=%s %s", is, was, name)
	}
	_, err = fmt.Fprintln(cli.Out(), name)
	return err
}

// hostOfContext returns "" for a context that cannot be read.
func hostOfContext(s store.Reader, name string) string {
	meta, _ := s.GetMetadata(name)
	at, _ := docker.EndpointFromContext(meta)
	return at.Host
}

// whyNoSuccessor returns "" if next may replace old, whose key may have no other copy.
func whyNoSuccessor(old, next *dockercontext.TLSData) string {
	pair, err := tls.X509KeyPair(next.Cert, next.Key)
	was := connect.Certificate(old)
	isTrusted := func(ca string) bool { return slices.Contains(pki.CertificatesIn(old.CA), ca) }
	switch {
	case err != nil:
		return "has no valid certificate and key"
	case !slices.ContainsFunc(pki.CertificatesIn(next.CA), isTrusted):
		return "is for another swarm"
	case pair.Leaf.Subject.CommonName != was.Subject.CommonName:
		return "is for another user"
	case pki.Issued(pair.Leaf).Before(pki.Issued(was)):
		return "has an older certificate"
	}
	return ""
}
