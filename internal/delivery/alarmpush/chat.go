package alarmpush

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

const (
	chatBytes   = 2000 // WeCom accepts 2,048 bytes, the other services more
	chatPerRule = 5
)

type object = map[string]any

// chatRequest returns the URL and body for a chat service. Every service gets plain text, which cannot mention users or hide a link.
func chatRequest(to *notify.Destination, text string, now time.Time) (address string, body object) {
	switch to.Kind {
	case api.ChannelSlack:
		return to.Address, object{"text": strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(text), "mrkdwn": false}
	case api.ChannelLark:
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

// rateLimitCodes are the codes by which chat services say that the sender has to wait. They do not object to the text.
var rateLimitCodes = []json.Number{
	"-1",             // WeCom and DingTalk: the service is busy
	"45009", "45033", // WeCom
	"90030", "130101", "410100", "660026", // DingTalk
	"11232", "11233", "230020", "99991400", // Lark
}

// rateLimitText recognizes a rate limit whose code is not in the list. The services add codes over time, and Lark uses 9499 both for
// "too many request" and for "Bad Request".
var rateLimitText = regexp.MustCompile(`(?i)too (fast|many)|\bfreq|rate.?limit|over limit|throttl|flow control|\bbusy|限流|频繁|频率|太快|繁忙`)

// chatResult interprets the answer of WeCom, DingTalk or Lark. They report most errors with status 200 and a code in the body, and Lark
// reports some rate limits with status 400. httpErr is the result of the request.
func chatResult(answer []byte, httpErr error) error {
	var a struct {
		ErrCode, Code, StatusCode  json.Number
		ErrMsg, Msg, StatusMessage string
	}
	_ = json.Unmarshal(answer, &a) // any other answer leaves the code empty
	code, text := cmp.Or(a.ErrCode, a.Code, a.StatusCode), cmp.Or(a.ErrMsg, a.Msg, a.StatusMessage)
	rateLimited := code != "" && code != "0" && (slices.Contains(rateLimitCodes, code) || rateLimitText.MatchString(text))
	switch {
	case httpErr != nil && !refused(httpErr):
		return httpErr
	case rateLimited:
		return fmt.Errorf("the chat service limits the rate of messages, with code %s: %q", code, text)
	case httpErr != nil:
		return httpErr
	case code == "":
		return errors.New("the response does not look like one from this chat service; check the channel's kind and URL")
	case code != "0":
		return fmt.Errorf("%w with code %s: %q", errChatRefuses, code, text)
	}
	return nil
}
