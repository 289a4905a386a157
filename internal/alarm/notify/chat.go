package notify

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/cmq"
)

const (
	chatBytes   = 2000 // WeCom takes 2,048, the others more
	chatPerRule = 5
)

type object = map[string]any

// chatRequest is the URL and body for a chat service. All get plain text, in which nothing can mention people or hide a link.
func chatRequest(to *Destination, text string, now time.Time) (address string, body object) {
	switch to.Kind {
	case cmq.ChannelSlack:
		return to.Address, object{"text": strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(text), "mrkdwn": false}
	case cmq.ChannelLark:
		body = object{"msg_type": "text", "content": object{"text": strings.ReplaceAll(text, "<", "＜")}}
		if stamp := strconv.FormatInt(now.Unix(), 10); to.Secret != "" {
			body["timestamp"], body["sign"] = stamp, mac(stamp+"\n"+to.Secret, "")
		}
		return to.Address, body
	}
	address = to.Address
	if u, err := url.Parse(address); err == nil && to.Secret != "" { // DingTalk; WeCom has no signatures
		stamp, query := strconv.FormatInt(now.UnixMilli(), 10), u.Query()
		query.Set("timestamp", stamp)
		query.Set("sign", mac(to.Secret, stamp+"\n"+to.Secret))
		u.RawQuery = query.Encode()
		address = u.String()
	}
	return address, object{"msgtype": "text", "text": object{"content": strings.ReplaceAll(text, "<", "＜")}}
}

func mac(key, text string) string {
	h := hmac.New(sha256.New, []byte(key))
	h.Write([]byte(text))
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

// chatRefusal reads the answer of WeCom, DingTalk or Lark, which refuse with the status 200.
func chatRefusal(answer []byte) error {
	var a struct {
		ErrCode, Code int
		ErrMsg, Msg   string
	}
	if json.Unmarshal(answer, &a) != nil {
		return errors.New("the answer is not that of the chat service; check the channel's kind and URL")
	}
	if code := cmp.Or(a.ErrCode, a.Code); code != 0 {
		return fmt.Errorf("%w with code %d: %q", errChatRefuses, code, cmp.Or(a.ErrMsg, a.Msg))
	}
	return nil
}
