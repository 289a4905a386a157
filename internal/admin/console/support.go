package console

import (
	"archive/zip"
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// supportPage offers occasional maintenance tasks to the operator.
type supportPage struct {
	Plan       *nodeList // the replica moves that automatic balancing would make
	Encryption adminapi.EncryptionStatus
}

func (v *pageRequest) support() error {
	if v.formValue("as") == "zip" {
		return v.supportBundle()
	}
	plan, noPlan := v.fetchNodes(url.Values{adminapi.Balanced: {""}})
	encryption, err := adminapi.GetEncryption.Call(v.r.Context(), v.admin(), nil)
	if err = cmp.Or(noPlan, err); err != nil { // show the page anyway: the support bundle matters most during failures
		v.Bad = cmp.Or(v.Bad, v.errorText(err))
	}
	v.Commands = []string{"cmq doctor --all --admin URL", "cmq cluster plan", "cmq cluster reseal --show", "cmq backup create PLACE"}
	return v.renderPage("support", v.t("tab.support"), &supportPage{plan, encryption})
}

func (v *pageRequest) reencrypt() error {
	if _, err := adminapi.Reencrypt.Call(v.r.Context(), v.admin(), nil); err != nil {
		return err
	}
	return v.redirectDone("access", "cluster/support")
}

// supportBundle responds with a zip archive of the diagnostics of the nodes. They contain neither secrets
// nor messages. It works without a leader.
func (v *pageRequest) supportBundle() error {
	own, err := adminapi.GetState.Call(v.r.Context(), v.admin(), nil)
	if err != nil {
		return err
	}
	admin := v.admin()
	files := map[string]func() []byte{
		"nodes.json": supportFile(v, admin, adminapi.ListNodes, nil), "levels.json": supportFile(v, admin, adminapi.GetLevels, nil),
	}
	for _, n := range own.Nodes {
		dir, relayed := fmt.Sprintf("node-%d/", n.ID), admin.Via(n.ID)
		files[dir+"state.json"] = supportFile(v, relayed, adminapi.GetState, nil)
		files[dir+"metrics.txt"] = supportFile(v, relayed, adminapi.GetMetrics, nil)
		files[dir+"slow.json"] = supportFile(v, relayed, adminapi.GetSlowRequests, nil)
		files[dir+"ready.txt"] = supportFile(v, relayed, adminapi.GetReadiness, url.Values{"verbose": {""}})
	}
	names := slices.Sorted(maps.Keys(files))
	texts := make([][]byte, len(names))
	var asked sync.WaitGroup
	for i, name := range names {
		asked.Go(func() { texts[i] = files[name]() })
	}
	asked.Wait()
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	for i, name := range names {
		w, err := archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: own.Now})
		if err != nil {
			return err
		}
		_, _ = w.Write(texts[i]) // writing to memory cannot fail
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return v.download("cmq-support.zip", "application/zip", packed.Bytes())
}

// supportFile returns a function that fetches one file of the support bundle. After an error, the file holds the error text.
func supportFile[Response any](v *pageRequest, admin *adminapi.Client, endpoint adminapi.Get[Response], query url.Values) func() []byte {
	return func() []byte {
		var text bytes.Buffer
		if err := endpoint.Stream(v.r.Context(), admin, query, &text); err != nil {
			fmt.Fprintln(&text, err)
		}
		return text.Bytes()
	}
}
