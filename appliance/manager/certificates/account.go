package certificates

import (
	"context"
	"encoding/base64"
	"errors"

	"github.com/mholt/acmez/v3/acme"

	"skep/store/object"
)

// withAccount calls do with the swarm's account in j.account. If the authority no longer has that
// account, it makes another and calls do again.
func (j *job) withAccount(ctx context.Context, do func(context.Context) error) error {
	if err := j.register(ctx, ""); err != nil {
		return err
	}
	err := do(ctx)
	if !j.forgotten(ctx, err) {
		return err
	}
	j.keeper.Logger.WarnContext(ctx, "the certificate authority no longer has the swarm's account", "account", j.account.Location)
	if err = j.register(ctx, j.account.Location); err != nil {
		return err
	}
	return do(ctx)
}

// forgotten reports whether err means that the account is unknown or deactivated.
func (j *job) forgotten(ctx context.Context, err error) bool {
	if !is(err, acme.ProblemTypeUnauthorized) {
		return is(err, acme.ProblemTypeAccountDoesNotExist)
	}
	account, err := j.client.GetAccount(ctx, acme.Account{PrivateKey: j.account.PrivateKey})
	if err != nil {
		return is(err, acme.ProblemTypeUnauthorized) || is(err, acme.ProblemTypeAccountDoesNotExist)
	}
	return account.Status != acme.StatusValid
}

// register sets j.account. It makes an account if the swarm has none with this authority, or only
// the one at the URL lost. The key is stored first, and one key has one account.
func (j *job) register(ctx context.Context, lost string) error {
	j.keeper.registering.Lock()
	defer j.keeper.registering.Unlock()
	stored := j.stored().Account
	key, err := parseKey(stored.Key)
	if err != nil || stored.Directory != j.settings.Directory || (lost != "" && stored.URL == lost) {
		stored = object.ACMEAccount{Directory: j.settings.Directory}
		key, stored.Key = newKey()
		if err = j.updateAccount(ctx, stored); err != nil {
			return err
		}
	}
	j.account = acme.Account{PrivateKey: key, Location: stored.URL}
	if stored.URL != "" {
		return nil
	}
	request := acme.Account{PrivateKey: key, Contact: j.contact(), TermsOfServiceAgreed: true}
	if e := j.settings.External; e != nil {
		binding := acme.EAB{KeyID: e.KeyID, MACKey: base64.RawURLEncoding.EncodeToString(e.MAC)}
		if err = request.SetExternalAccountBinding(ctx, &j.client.Client, binding); err != nil {
			return err
		}
	}
	made, err := j.client.NewAccount(ctx, request)
	if err != nil {
		return err
	}
	if made.Location == "" {
		return errors.New("the new account has no URL")
	}
	j.account.Location = made.Location
	stored.URL, stored.Email = made.Location, j.settings.Email
	return j.updateAccount(ctx, stored)
}

// updateContact tells the authority a changed address. Package acme cannot send an empty list of
// contacts, so an account without an address is a new one.
func (j *job) updateContact(ctx context.Context) error {
	if j.settings.Email == "" {
		return j.register(ctx, j.account.Location)
	}
	account := j.account
	account.Contact = j.contact()
	if _, err := j.client.UpdateAccount(ctx, account); err != nil {
		return err
	}
	j.keeper.registering.Lock()
	defer j.keeper.registering.Unlock()
	stored := j.stored().Account
	if stored.URL != account.Location {
		return nil
	}
	stored.Email = j.settings.Email
	return j.updateAccount(ctx, stored)
}

func (j *job) contact() []string {
	if j.settings.Email == "" {
		return nil
	}
	return []string{"mailto:" + j.settings.Email}
}
