// From the name of a model to its ONNX file. Names of the form hf:OWNER/NAME[/FILE][@REVISION] are downloaded from the model hub
// into a cache (docs/guides/models.md). Thread-safe, but not while another thread changes the environment.
//
// Call it only for names that the local user wrote, never for those of a remote caller: it spends that user's token and disk.
//
//   TIDELINE_TRY(const hub::ResolvedModel model, hub::resolve_model("hf:Xenova/all-MiniLM-L6-v2", control));
//   load_model({.model = model.file}, control);
#pragma once

#include <string>

#include "core/base/control.h"
#include "core/base/result.h"

namespace tideline::hub {

struct ResolvedModel {
  std::string file = {};    // with its external data and configuration in their usual places
  std::string pinned = {};  // the reference with its file and commit; empty for a local file
};

// Any other name is returned as it is. The hub is contacted only if the model is not cached, or if the revision is a branch or a
// tag; when that fails, a cached copy is used with a warning in the log. Progress counts kilobytes, one piece of work per file.
Result<ResolvedModel> resolve_model(const std::string& model, const Control& control);
// The same from the cache alone. Empty if it has no copy.
std::string cached_model(const std::string& model);
// Replaces `model` with its file.
Status resolve_in_place(std::string& model, const Control& control);

}  // namespace tideline::hub
