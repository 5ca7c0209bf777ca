// Nodes that were asked with others and have not answered: why, in one sentence. Functions without state.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "net/wire/messages.h"

namespace tideline {

wire::Absent absent_node(std::string node, const Error& error);

// When all are. kDisconnected, or the code of those that would say the same if they were asked again.
Error nobody_answers(const std::vector<wire::Absent>& absent);

}  // namespace tideline
