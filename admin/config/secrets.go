package config

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"skep/store/plaintext"
)

// A secret in a node file is a private key, a join token or a password in a URL. Its placeholder
// is as valid in the file as the secret is, and has a short hash, by which [Reveal] finds it.
const (
	secretPattern = `(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z)` +
		`|SWM(?:TKN|KEY)-\d[\w+/-]*` +
		`|://[^\s/:@"']+:[^\s/]+@[\w.\[\]:-]*`
	placeholderPattern = `-----BEGIN HIDDEN KEY [0-9a-f]{8}-----|SWM(?:TKN|KEY)-hidden-[0-9a-f]{8}` +
		`|://[^\s/:@"']+:HIDDEN-PASSWORD@[\w.\[\]:-]*`
)

func placeholder(secret []byte) string {
	if bytes.HasPrefix(secret, []byte("://")) {
		// A hash would let a weak password be guessed. User and host identify it.
		user, _, _ := strings.Cut(string(secret[3:]), ":")
		return "://" + user + ":HIDDEN-PASSWORD" + string(secret[bytes.LastIndexByte(secret, '@'):])
	}
	sum := sha256.Sum256(unindented(secret))
	if bytes.HasPrefix(secret, []byte(pemBegin)) {
		return fmt.Sprintf("%sHIDDEN KEY %x-----", pemBegin, sum[:4])
	}
	return fmt.Sprintf("%s-hidden-%x", secret[:6], sum[:4])
}

// Hide replaces the secrets in a text by placeholders, also those in comments.
func Hide(text []byte) []byte {
	return regexp.MustCompile(secretPattern).ReplaceAllFunc(text, func(secret []byte) []byte { return []byte(placeholder(secret)) })
}

// HasHidden reports whether a node file has a placeholder of [Hide].
func HasHidden(text []byte) bool {
	return regexp.MustCompile(placeholderPattern).Match(plaintext.Normalize(text))
}

// Reveal replaces the placeholders in text by the secrets of the known files; the first file that
// has a secret counts. The error is an [Error] for a placeholder that none of them explains.
func Reveal(text []byte, name string, known ...[]byte) ([]byte, error) {
	secrets, find := map[string][]byte{}, regexp.MustCompile(secretPattern)
	for _, file := range known {
		for _, secret := range find.FindAll(file, -1) {
			if p := placeholder(secret); secrets[p] == nil && p != string(secret) {
				secrets[p] = secret
			}
		}
	}
	var out []byte
	done := 0
	for _, at := range regexp.MustCompile(placeholderPattern).FindAllIndex(text, -1) {
		secret, ok := secrets[string(text[at[0]:at[1]])]
		if !ok {
			p := problemAt(text, at[0], "is a placeholder for a secret that this node does not have; use the real value, as shown by 'skep node-file get --secrets'")
			return nil, &Error{Name: name, Problems: []Problem{p}}
		}
		out = append(append(out, text[done:at[0]]...), indentedLike(secret, text[:at[0]])...)
		done = at[1]
	}
	return append(out, text[done:]...), nil
}

// indentedLike indents the further lines of a secret like the line that ends before.
func indentedLike(secret, before []byte) []byte {
	indent := before[bytes.LastIndexByte(before, '\n')+1:]
	if len(bytes.Trim(indent, " #")) > 0 {
		return secret
	}
	lines := bytes.Split(secret, []byte("\n"))
	for i := range lines {
		lines[i] = bytes.TrimLeft(lines[i], " #")
	}
	return bytes.Join(lines, append([]byte("\n"), indent...))
}
