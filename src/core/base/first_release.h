// What files of the first release may say, and newer ones may not: cluster files of version 1, model.yaml. Pure.
#pragma once

#include <string_view>

#include "core/base/address.h"
#include "core/base/yaml.h"

namespace tideline {

// As parse_yaml(), but whatever stands behind the first document is left alone.
Result<YamlNode> parse_first_yaml(std::string_view text, std::string_view name);

// As parse_address(), but also 127.1 and other ways to write an IPv4 address, which are read as the system does (127.0.0.1), and
// any host in brackets.
Result<Address> parse_first_address(std::string_view text);

// Whether that is where a node listens, on every address of its machine, and none by which others reach it.
bool is_every_address(std::string_view host);

}  // namespace tideline
