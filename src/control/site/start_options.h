// StartOptions: what a running site can change only by starting again. A value.
#pragma once

#include <optional>
#include <string>

#include "control/site/folder.h"
#include "core/base/cancel.h"

namespace tideline::site {

struct StartOptions {
  Texts dashboard = {};
  bool has_phone_login = false;
  std::optional<std::string> device = {};  // nothing: the site starts no node
};

// The text of a cluster file in which that node has the device; an empty one is the processor.
Result<std::string> cluster_with_device(const std::string& file, std::size_t node, const std::string& device);

// Writes them into the folder again, after a start with newer ones has failed. Its other changes stay.
Status restore_start_options(const std::string& folder, const StartOptions& options, const CancelToken& cancel);

}  // namespace tideline::site
