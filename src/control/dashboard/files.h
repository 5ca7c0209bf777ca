// The files of src/control/dashboard/files, as they were when the program was built.
#pragma once

#include <string_view>

namespace tideline::page {

struct PageFile {
  std::string_view path;  // "/page.css"
  std::string_view type;
  std::string_view content;
};

// Null: there is none.
const PageFile* page_file(std::string_view path);

}  // namespace tideline::page
