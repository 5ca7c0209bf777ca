// The output of `tideline trust`.
#pragma once

#include <string>

#include "command.h"
#include "net/trust/identity.h"

namespace tideline::app {

// RFC 3339.
std::string time_json(trust::WallTime time);
nlohmann::json identity_json(const trust::Identity& identity);
// One of the two, as -o says.
void print_trust_result(const Context& context, const nlohmann::json& json, const std::string& text);
void print_new_folder(const Context& context, const std::string& folder, const trust::Identity& identity);
// `path` is an authority's folder, a trust folder or a certificate.
Status show_trust(const Context& context, const std::string& path, bool all);

}  // namespace tideline::app
