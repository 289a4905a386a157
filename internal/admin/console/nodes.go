package console

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/ops/doctor"
)

// nodePage shows one node, and the steps to add or remove it.
type nodePage struct {
	*nodeList
	Member   *adminapi.Member // nil if the node has not joined yet
	Report   doctor.NodeAnswer
	NoStop   string // why the node cannot be stopped now; empty if it can
	Charts   *charts
	Config   string   // the configuration file for the joining node
	Steps    []string // what the operator must do before that node can start
	Loopback bool     // the joining node is on the same machine as another node
}

func (v *pageRequest) node() error {
	m, err := v.fetchNodes(nil)
	if err != nil {
		return err
	}
	id := v.r.PathValue("node")
	data := &nodePage{nodeList: m, Member: m.byNumber(id)}
	if data.Member == nil {
		return v.errNotFound(id)
	}
	v.Commands = []string{"cmq node can-stop " + id, "cmq node drain " + id + " --dry-run"}
	data.Charts = v.charts(nodePanels, "node "+id, v.operatorHistory(api.Subject{Scope: api.ScopeNode, Name: id}))
	if v.exporting() {
		return v.exportHistory(data.Charts)
	}
	health, err := doctor.Responding(v.r.Context(), v.admin(), m.responds)
	if err != nil {
		return err
	}
	data.Report = health.Node(data.Member.Node)
	if data.Member.Answers {
		data.NoStop = v.whyCannotStop(data.Member.Node)
	}
	return v.renderPage("node", v.t("node.title", id), data)
}

// whyCannotStop returns the reason why a node cannot be stopped now, such as a set that would lose its majority, or "" if it can.
func (v *pageRequest) whyCannotStop(id api.NodeID) string {
	if _, err := adminapi.CanStop.Call(v.r.Context(), v.admin(), queryOf("node", id)); err != nil {
		return v.errorText(err)
	}
	return ""
}

// changeNode drains, keeps or removes a node. Draining and removing are previewed and need a confirmation.
func (v *pageRequest) changeNode() error {
	id, idErr := strconv.ParseUint(v.r.PathValue("node"), 10, 16)
	target, targetErr := strconv.ParseUint(cmp.Or(v.formValue("heir"), "0"), 10, 16)
	change := adminapi.NodeChange{Do: v.formValue("do"), Node: api.NodeID(id), Successor: api.NodeID(target), Force: v.formValue("force") != ""}
	change.IgnoreSettings = v.formValue("ignore-settings") != ""
	if idErr != nil || targetErr != nil || !slices.Contains([]string{"drain", "keep", "remove"}, change.Do) {
		return api.ErrParameters
	}
	if change.Do != "keep" {
		c, err := v.previewNodeChange(change)
		if err != nil || !v.confirmed(c) {
			return err
		}
	}
	result, err := adminapi.ChangeNode.Call(v.r.Context(), v.admin(), &change)
	if err != nil {
		return err
	}
	v.warn(result.Warnings...)
	if change.Do == "remove" {
		return v.redirectDone("removed", "cluster")
	}
	v.redirect(fmt.Sprint("cluster/node/", id))
	return nil
}

func (v *pageRequest) previewNodeChange(change adminapi.NodeChange) (*confirmation, error) {
	change.DryRun = true
	plan, err := adminapi.ChangeNode.Call(v.r.Context(), v.admin(), &change)
	c := &confirmation{Command: fmt.Sprint("cmq node ", change.Do, " ", change.Node) + formatFlags("to", v.formValue("heir"))}
	if change.Force {
		c.Command += " --force"
	}
	if change.IgnoreSettings {
		c.Command += " --ignore-settings"
	}
	if change.Force || change.IgnoreSettings || change.Do == "remove" {
		c.Type = fmt.Sprint("node ", change.Node)
	}
	if change.Do == "remove" {
		c.Button, c.Says = v.t("node.remove"), []string{v.t("node.removeAbout")}
	} else {
		c.Button, c.Moves, c.Harmless = v.t("node.drain"), &plan, !change.Force && !change.IgnoreSettings
		c.Says = []string{v.t("node.drainAbout")}
	}
	for _, text := range plan.Warnings {
		c.Says = append(c.Says, v.catalog.translate(text))
	}
	c.Title = v.t("node.title", change.Node) + ": " + c.Button
	return c, err
}

// requestedPeer returns the peer address of the joining node.
func (v *pageRequest) requestedPeer() (host, port string, err error) {
	host, port, err = net.SplitHostPort(v.formValue("peer"))
	if n, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || n == 0 || shellQuote(host) != host || len(host) > 253 {
		return "", "", v.localizedError("bad.peer")
	}
	return host, port, nil
}

// addNode reserves a node number. The number is in the URL of the next page, so the operator can keep that page open while setting
// up the machine.
func (v *pageRequest) addNode() error {
	if _, _, err := v.requestedPeer(); err != nil {
		return err
	}
	nodes, err := adminapi.ChangeNode.Call(v.r.Context(), v.admin(), &adminapi.NodeChange{Do: "add", Peer: v.formValue("peer")})
	if err == nil {
		v.redirect(string(link("cluster/add", "peer", v.formValue("peer"), "node", nodes.Next)))
	}
	return err
}

func (v *pageRequest) addPage() error {
	m, err := v.fetchNodes(nil)
	if err != nil {
		return err
	}
	data := &nodePage{nodeList: m}
	id, reserved := parseNumber(v.formValue("node"))
	if host, port, err := v.requestedPeer(); err == nil && reserved {
		data.Loopback = host == "localhost" || net.ParseIP(host).IsLoopback()
		config, err := adminapi.GetNodeConfig.Call(v.r.Context(), v.admin(), queryOf("node", id, "peer", net.JoinHostPort(host, port)))
		if err != nil {
			return err
		}
		data.Config, data.Steps, data.Member = config.YAML, config.Steps, m.byNumber(v.formValue("node"))
	}
	v.Commands = []string{"cmq node add " + shellQuote(cmp.Or(v.formValue("peer"), "HOST:PORT")), "cmq node status --wait"}
	return v.renderPage("add-node", v.t("node.add"), data)
}
