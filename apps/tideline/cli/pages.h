// The pages and examples that help and errors name as docs/.. and examples/..: where they lie beside an installed program.
#pragma once

#include <string>
#include <string_view>

namespace tideline::app {

// "docs/ and examples/ are in /opt/tideline/share/doc/tideline\n", when `text` names one of them and the program is an installed
// one; otherwise empty.
std::string where_pages_are(std::string_view text);

}  // namespace tideline::app
