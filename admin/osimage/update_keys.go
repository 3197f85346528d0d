package osimage

import (
	"errors"
	"fmt"
	"strings"

	"aead.dev/minisign"
)

// NewKey creates a key pair, each key as the text of a file of minisign. The private key is
// encrypted if the password is not empty.
func NewKey(password string) (public, private []byte, err error) {
	pub, priv, err := minisign.GenerateKey(nil)
	if err != nil {
		return nil, nil, err
	}
	if password == "" {
		private, err = priv.MarshalText()
	} else {
		private, err = minisign.EncryptKey(password, priv)
	}
	if err != nil {
		return nil, nil, err
	}
	public, err = pub.MarshalText()
	return append(public, '\n'), append(private, '\n'), err
}

// ParseKey parses a public key: the text of minisign's file, or only its second line.
func ParseKey(text string) (minisign.PublicKey, error) {
	var key minisign.PublicKey
	line := lastLine(text)
	if err := key.UnmarshalText([]byte(line)); err != nil || line == "" {
		return key, fmt.Errorf("%.80q is not a minisign public key: expected the line that starts with RW, or the file minisign.pub", line)
	}
	return key, nil
}

// IsEncryptedKey reports whether a private key needs a password.
func IsEncryptedKey(text string) bool { return minisign.IsEncrypted([]byte(lastLine(text))) }

// ParsePrivateKey parses the text of minisign's file of a private key.
func ParsePrivateKey(text, password string) (minisign.PrivateKey, error) {
	var key minisign.PrivateKey
	line := []byte(lastLine(text))
	if minisign.IsEncrypted(line) {
		opened, err := minisign.DecryptKey(password, line)
		if err != nil {
			return key, errors.New("wrong password for the key")
		}
		return opened, nil
	}
	if err := key.UnmarshalText(line); err != nil {
		return key, errors.New("not a minisign private key: expected a file created by 'skep os key' or 'minisign -G'")
	}
	return key, nil
}

// lastLine returns the last line, which has the key. A comment may be before it.
func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.TrimSpace(lines[len(lines)-1])
}
