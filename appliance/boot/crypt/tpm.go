package crypt

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"
	"github.com/google/go-tpm/tpm2/transport/linuxtpm"
)

const secureBootPCR = 7

// TPM is a connection to a TPM.
type TPM struct{ transport.TPMCloser }

// OpenTPM opens the machine's TPM.
func OpenTPM() (TPM, error) {
	t, err := linuxtpm.Open("/dev/tpmrm0")
	if err != nil {
		return TPM{}, fmt.Errorf("this machine has no TPM 2.0: %w", err)
	}
	return TPM{t}, nil
}

// sealed is the stored form of a secret.
type sealed struct {
	Public, Private []byte
	// AnyState is set if the TPM gives the secret out whatever the Secure Boot state is. That is
	// for an update of the boot loader, which changes the state.
	AnyState bool `json:",omitempty"`
}

func selection() tpm2.TPMLPCRSelection {
	return tpm2.TPMLPCRSelection{PCRSelections: []tpm2.TPMSPCRSelection{
		{Hash: tpm2.TPMAlgSHA256, PCRSelect: tpm2.PCClientCompatible.PCRs(secureBootPCR)},
	}}
}

// parent is the storage key. Sessions are salted with it, so that secrets are encrypted on the bus.
type parent struct {
	tpm2.NamedHandle
	salt tpm2.AuthOption
}

// withParent derives the storage key, which is the same each time until the TPM is cleared, and calls do.
func (t TPM) withParent(do func(parent) error) error {
	created, err := tpm2.CreatePrimary{PrimaryHandle: tpm2.TPMRHOwner, InPublic: tpm2.New2B(tpm2.ECCSRKTemplate)}.Execute(t)
	if err != nil {
		return fmt.Errorf("derive the TPM's storage key (if the TPM has an owner password, clear the TPM in the firmware setup): %w", err)
	}
	defer t.flush(created.ObjectHandle)
	public, err := created.OutPublic.Contents()
	if err != nil {
		return err
	}
	return do(parent{tpm2.NamedHandle{Handle: created.ObjectHandle, Name: created.Name}, tpm2.Salted(created.ObjectHandle, *public)})
}

func (t TPM) flush(h tpm2.TPMHandle) { _, _ = tpm2.FlushContext{FlushHandle: h}.Execute(t) } // closing frees it, too

// Seal returns a form of the secret that only this TPM opens, and, unless anyState is set, only in
// the present Secure Boot state.
func (t TPM) Seal(secret []byte, anyState bool) ([]byte, error) {
	// With UserWithAuth the empty password opens the secret. Without it, only the policy does.
	public := tpm2.TPMTPublic{
		Type: tpm2.TPMAlgKeyedHash, NameAlg: tpm2.TPMAlgSHA256,
		ObjectAttributes: tpm2.TPMAObject{FixedTPM: true, FixedParent: true, NoDA: true, UserWithAuth: anyState},
	}
	var err error
	if !anyState {
		if public.AuthPolicy, err = t.presentPolicy(); err != nil {
			return nil, err
		}
	}
	s := sealed{AnyState: anyState}
	err = t.withParent(func(p parent) error {
		created, err := tpm2.Create{
			ParentHandle: tpm2.AuthHandle{Handle: p.Handle, Name: p.Name, Auth: tpm2.HMAC(tpm2.TPMAlgSHA256, 16, p.salt, tpm2.AESEncryption(128, tpm2.EncryptIn))},
			InSensitive: tpm2.TPM2BSensitiveCreate{Sensitive: &tpm2.TPMSSensitiveCreate{
				Data: tpm2.NewTPMUSensitiveCreate(&tpm2.TPM2BSensitiveData{Buffer: secret}),
			}},
			InPublic: tpm2.New2B(public),
		}.Execute(t)
		if err == nil {
			s.Public = created.OutPublic.Bytes()
			s.Private = created.OutPrivate.Buffer
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("seal a key: %w", err)
	}
	return json.Marshal(s)
}

// presentPolicy returns the policy that the present Secure Boot state satisfies.
func (t TPM) presentPolicy() (tpm2.TPM2BDigest, error) {
	// A TPM leaves a bank of PCRs that it lacks out of a policy, without an error. The secret would then
	// open in any state, so we check that the PCR can be read.
	values, err := tpm2.PCRRead{PCRSelectionIn: selection()}.Execute(t)
	if err != nil || len(values.PCRValues.Digests) != 1 {
		return tpm2.TPM2BDigest{}, errors.Join(errors.New("the TPM has no active SHA-256 PCR bank: enable it in the firmware setup"), err)
	}
	session, end, err := tpm2.PolicySession(t, tpm2.TPMAlgSHA256, 16)
	if err != nil {
		return tpm2.TPM2BDigest{}, fmt.Errorf("start a policy: %w", err)
	}
	defer func() { _ = end() }()
	if err = showState(t, session.Handle(), tpm2.TPM2BNonce{}); err != nil {
		return tpm2.TPM2BDigest{}, err
	}
	policy, err := tpm2.PolicyGetDigest{PolicySession: session.Handle()}.Execute(t)
	if err != nil {
		return tpm2.TPM2BDigest{}, fmt.Errorf("read a policy: %w", err)
	}
	return policy.PolicyDigest, nil
}

// showState adds the present Secure Boot state to a policy session.
func showState(t transport.TPM, session tpm2.TPMISHPolicy, _ tpm2.TPM2BNonce) error {
	_, err := tpm2.PolicyPCR{PolicySession: session, Pcrs: selection()}.Execute(t)
	return err
}

// Unseal returns the secret in a result of [TPM.Seal], and whether it was sealed for any state.
func (t TPM) Unseal(blob []byte) (secret []byte, anyState bool, err error) {
	var s sealed
	if err = json.Unmarshal(blob, &s); err != nil {
		return nil, false, fmt.Errorf("read the sealed key: %w", err)
	}
	err = t.withParent(func(p parent) error {
		loaded, err := tpm2.Load{
			ParentHandle: p.NamedHandle, InPrivate: tpm2.TPM2BPrivate{Buffer: s.Private}, InPublic: tpm2.BytesAs2B[tpm2.TPMTPublic](s.Public),
		}.Execute(t)
		if err != nil {
			return fmt.Errorf("the TPM was replaced or cleared: %w", err)
		}
		defer t.flush(loaded.ObjectHandle)
		encrypt := tpm2.AESEncryption(128, tpm2.EncryptOut)
		auth := tpm2.Policy(tpm2.TPMAlgSHA256, 16, showState, p.salt, encrypt)
		if s.AnyState {
			auth = tpm2.HMAC(tpm2.TPMAlgSHA256, 16, p.salt, encrypt)
		}
		opened, err := tpm2.Unseal{ItemHandle: tpm2.AuthHandle{Handle: loaded.ObjectHandle, Name: loaded.Name, Auth: auth}}.Execute(t)
		if errors.Is(err, tpm2.TPMRCPolicyFail) {
			return errors.New("the Secure Boot state has changed")
		}
		if err == nil {
			secret = opened.OutData.Buffer
		}
		return err
	})
	return secret, s.AnyState, err
}
