package dashboard_test

import (
	"fmt"
	"path/filepath"

	"github.com/chromedp/chromedp"
)

// deploysChangedSecret deploys a stack twice, with two files for its secret.
func (m *manager) deploysChangedSecret(b *browser) {
	var ids []string
	for i, file := range []string{"key.txt", "compose.yaml"} {
		b.do(chromedp.Reload())
		b.open("Stacks")
		b.press("button", "Deploy a stack")
		b.fill("[name=name]", "vault")
		b.fill("[name=compose]", "services: {web: {image: web, secrets: [key]}}\nsecrets: {key: {file: "+file+"}}")
		b.do(chromedp.Click("[name=partly]")) // no registry has its image
		b.press("button", "Preview")
		b.see(".empty", file)
		b.do(chromedp.SetUploadFiles("[name='"+file+"']", []string{must(filepath.Abs("testdata/" + file))}))
		b.see(".empty", "The preview shows")
		b.press("button", "Preview")
		b.see("skep-deploy", "secret vault_key")
		b.press(".primary", "Deploy")
		b.see(".release", fmt.Sprint("Release ", i+1))
		b.see(".release .step", "vault_web")
		s := m.state.Snapshot()
		used := must(s.Services.Find("vault_web")).Spec.TaskTemplate.ContainerSpec.Secrets[0].SecretID
		if ids = append(ids, must(s.Secrets.Find("vault_key")).ID); used != ids[len(ids)-1] {
			b.Errorf("with %s the service has secret %s, and the name has had %v", file, used, ids)
		}
	}
	if ids[0] == ids[1] {
		b.Error("the secret has no new version")
	}
}
