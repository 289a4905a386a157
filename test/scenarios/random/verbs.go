package random

// verb is a kind of step. It has one of the two functions, whose error says that the step was refused or timed out.
type verb struct {
	params string // see script.accepts
	run    func(*run, arguments) error
	client func(caller, arguments) error // gets the arguments after the resource and the node
}

var verbs = map[string]verb{
	"wait":   {params: "DURATION", run: (*run).wait},
	"focus":  {params: "QUEUE|TOPIC|metadata", run: (*run).focus},
	"jitter": {params: "DURATION DURATION", run: (*run).addJitter},
	"busy":   {params: "QUEUE|TOPIC SITE PROTOCOL DURATION", run: (*run).busy},

	// Faults, which last until "heal".
	"crash":       {params: "MACHINES", run: (*run).crash},
	"silence":     {params: "MACHINES", run: (*run).silence},
	"hang-disk":   {params: "NODE", run: (*run).hangDisk},
	"slow-disk":   {params: "NODE DURATION", run: (*run).slowDisk},
	"fill-disk":   {params: "NODE", run: (*run).fillDisk},
	"damage-disk": {params: "NODE oldest|newest", run: (*run).damageDisk},
	"shift-clock": {params: "NODE ahead|back DURATION", run: (*run).shiftClock},
	"suspend":     {params: "NODE", run: (*run).suspend},
	"wake":        {params: "NODE", run: (*run).wake},
	"cut":         {params: "MACHINES MACHINES", run: (*run).cut},
	"cut-one-way": {params: "MACHINES MACHINES", run: (*run).cutOneWay},
	"reject":      {params: "MACHINES MACHINES", run: (*run).reject},
	"stall":       {params: "MACHINES MACHINES", run: (*run).stall},
	"narrow":      {params: "MACHINES MACHINES KBIT/S", run: (*run).narrow},
	"latency":     {params: "MACHINES MACHINES DURATION", run: (*run).latency},
	"lag":         {params: "LINKED SERVICE DURATION", run: (*run).lag},
	"start":       {params: "MACHINES", run: (*run).start},
	"heal":        {run: (*run).heal},
	"settle":      {run: (*run).settle},

	"nearly-fill-disk": {params: "NODE", run: (*run).nearlyFillDisk},

	// The operator.
	"restart":       {params: "NODE", run: (*run).restart},
	"encrypt":       {params: "NODE", run: (*run).encrypt},
	"report-backup": {params: "SITE", run: (*run).reportBackup},
	"backup":        {params: "NODE", run: (*run).createBackup},
	"restore":       {params: "NODE", run: (*run).restoreBackup},
	"recover":       {params: "QUEUE|TOPIC NODE", run: (*run).recoverFrom},
	"finalize":      {params: "SITE", run: (*run).finalize},
	"replace-disk":  {params: "NODE", run: (*run).replaceDisk},
	"replace-node":  {params: "NODE", run: (*run).replaceNode},
	"await-copies":  {params: "SITE", run: (*run).awaitCopies},
	"await-leave":   {params: "QUEUE NODE", run: (*run).awaitLeave},
	"await-merge":   {params: "QUEUE NODE", run: (*run).awaitMerge},
	"await-move":    {params: "SITE", run: (*run).awaitMove},
	"limit-memory":  {params: "NODE", run: (*run).limitMemory},
	"starve-memory": {params: "NODE", run: (*run).starveMemory},
	"replicas":      {params: "SITE 3|5", run: (*run).setReplicas},
	"relocate":      {params: "QUEUE|TOPIC SITE move|split|merge|cancel", run: (*run).relocate},
	"revoke":        {params: "KEY NODE", run: (*run).revoke},
	"block":         {params: "KEY NODE", run: (*run).block},
	"narrow-rule":   {params: "KEY NODE", run: (*run).narrowRule},
	"switch":        {params: "LINKED all|units", run: (*run).switchOver},
	"failover":      {params: "LINKED all|units", run: (*run).failOver},
	"go-on":         {params: "LINKED", run: (*run).goOn},
	"link":          {params: "LINKED pause|resume", run: (*run).changeLink},
	"unlink":        {params: "LINKED", run: (*run).unlink},

	// Rules that apply during faults.
	"check-available": {params: "QUEUE", run: (*run).checkAvailable},
	"check-fenced":    {params: "QUEUE", run: (*run).checkFenced},
	"check-revoked":   {params: "KEY", run: (*run).checkRevoked},

	// Clients.
	"send":        {params: "QUEUE NODE PROTOCOL COUNT BYTES", client: caller.sendSeveral},
	"send-batch":  {params: "QUEUE NODE http|tcp COUNT BYTES", client: caller.sendBatch},
	"poll":        {params: "QUEUE|TOPIC NODE http|tcp delete|keep", client: caller.poll},
	"load":        {params: "QUEUE NODE KBIT/S DURATION", client: caller.load},
	"publish":     {params: "TOPIC NODE red|blue BYTES", client: caller.publishOne},
	"receive":     {params: "QUEUE|TOPIC NODE PROTOCOL delete|keep", client: caller.consume},
	"purge":       {params: "QUEUE NODE aws|http", client: caller.purge},
	"pause":       {params: "QUEUE NODE", client: caller.pause},
	"resume":      {params: "QUEUE NODE", client: caller.resume},
	"set":         {params: "QUEUE NODE visibility|delay|max-size low|high", client: caller.set},
	"subscribe":   {params: "TOPIC NODE", client: caller.subscribe},
	"unsubscribe": {params: "TOPIC NODE", client: caller.unsubscribe},
	"filter":      {params: "TOPIC NODE red|blue", client: caller.filter},

	// Applications.
	"use":            {params: "APPLICATION COUNT", run: (*run).use},
	"fill-memory":    {params: "COUNT", run: (*run).fillMemory},
	"fill-due-times": {params: "COUNT", run: (*run).fillDueTimes},
	"await-apps":     {run: (*run).awaitApps},
}
