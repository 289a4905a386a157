package console

import (
	"encoding/base64"
	"io"
)

// uploadedFile is a file that the user has chosen as the body of a message. A browser cannot fill a file field again,
// so a form that returns after a preview or an error carries the file in hidden fields.
type uploadedFile struct {
	Name    string
	Content []byte
}

// Encoded returns the value of the field "keptFile".
func (f *uploadedFile) Encoded() string { return base64.RawURLEncoding.EncodeToString(f.Content) }

// chosenFile returns the new upload, or else the file that the form carries, or nil.
func (v *pageRequest) chosenFile() (*uploadedFile, error) {
	if upload, header, err := v.r.FormFile("file"); err == nil {
		defer upload.Close()
		content, err := io.ReadAll(upload)
		if err != nil {
			return nil, err
		}
		return &uploadedFile{header.Filename, content}, nil
	}
	if !v.r.PostForm.Has("keptFile") || v.formValue("dropFile") != "" {
		return nil, nil
	}
	content, err := base64.RawURLEncoding.DecodeString(v.formValue("keptFile"))
	if err != nil {
		return nil, v.localizedError("bad.keptFile")
	}
	return &uploadedFile{v.formValue("keptName"), content}, nil
}

// KeptFile returns the file that the form must carry, or nil. A file that cannot be a body has caused an error instead.
func (v *pageRequest) KeptFile() *uploadedFile {
	if v.Live {
		return nil
	}
	file, _ := v.chosenFile() // the page shows the error
	if file == nil || v.checkBody(file.Content) != nil {
		return nil
	}
	return file
}
